SUITE = "releases"
SAFETY = True
