"""Commands for the cluster, its nodes and what connects them."""
