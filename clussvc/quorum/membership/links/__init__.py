"""Partial network faults: which links between nodes work, and which nodes continue.

Connections are judged by the kernel's retransmissions, because a slow disk delays Raft's replies too. A wrong MTU lets
each new connection work until its first large packet, so a node whose connection keeps failing sends padding to test
it. Padding all idle connections would block those that still carry everything else.
"""
