"""Where the programs of a monitor keep their data."""
