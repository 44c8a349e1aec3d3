"""The pure protocol between NLB hosts: heartbeats, convergence, bucket handover and arbitration."""
