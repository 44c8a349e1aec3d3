"""The built-in resource types (``types``), and what they build on (``sdk``)."""
