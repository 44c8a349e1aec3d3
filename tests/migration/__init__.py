SUITE = "migration"
