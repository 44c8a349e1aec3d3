"""The settings of file servers as pure values, which every part of the package and the importers use."""
