SUITE = "adapters"
