"""Resource types (resource agents): the type API, the catalogue, and one package for each subject."""
