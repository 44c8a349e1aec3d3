"""Small servers of our own, for resource types that no packaged one serves; each is a process of its resource."""
