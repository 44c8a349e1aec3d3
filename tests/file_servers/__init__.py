"""Long tests of file servers."""

SUITE = "file-servers"
