SUITE = "mariadb"
