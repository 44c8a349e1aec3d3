SUITE = "postgresql"
