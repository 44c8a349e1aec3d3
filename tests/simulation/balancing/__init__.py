"""Load-balancing (NLB) simulator: the real convergence code and frames on a lossy segment, in virtual time."""
