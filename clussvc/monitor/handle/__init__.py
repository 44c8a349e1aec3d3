"""The ``Resource`` object of resource types and scripts, and the parts that hold its state."""
