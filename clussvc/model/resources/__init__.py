"""Values that describe resources: type declarations, dependencies, replicas, probes and configuration checks."""
