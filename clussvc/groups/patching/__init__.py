"""The decisions of patching: the order of the nodes, the moves, and whether a node can be spared or has recovered."""
