"""Jobs that the ``cluster postgresql`` commands run on a node."""
