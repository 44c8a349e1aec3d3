SUITE = "sites"
