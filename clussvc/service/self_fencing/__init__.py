"""Self-fencing in the service: the methods of the node file or of the cluster, and the deadline (rule R4)."""
