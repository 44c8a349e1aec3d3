"""Network Load Balancing (NLB): every host receives all traffic and computes the same assignment of clients
to hosts.
"""
