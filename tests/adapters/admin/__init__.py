SUITE = "loopback"
