SUITE = "services"
