"""The lab: machines made of Linux namespaces, and a cluster on them. Used by the tests, the demo and the benchmarks."""
