"""What the programs of different resources share on a node: ports, configuration files and system users."""
