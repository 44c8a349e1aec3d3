"""The cost of the load-balancing filter, per frame and per request. Run ``python -m benchmarks --subject filter``."""
