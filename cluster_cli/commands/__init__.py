"""The implementation of the ``cluster`` commands, with one module per object or topic."""
