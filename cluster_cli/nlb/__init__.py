"""The ``nlb`` command for network load balancing: its parser and its commands."""
