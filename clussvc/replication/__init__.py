"""The replicated log of a running node: which engine carries it, how it changes, and the configuration it yields."""
