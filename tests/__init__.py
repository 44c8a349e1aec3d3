SUITE = "unit"
