"""Pure packet handling for NLB: the filter's table, its reference implementation, and frame builders."""
