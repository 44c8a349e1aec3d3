"""Long tests of file servers."""
