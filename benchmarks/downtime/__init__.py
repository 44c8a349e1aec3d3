"""The downtime that the product reports under overlapping faults, compared with what real clients measure."""
