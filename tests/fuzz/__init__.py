SUITE = "exhaustive"
