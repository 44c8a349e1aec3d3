"""Resource types (resource agents), with one package for each subject."""
