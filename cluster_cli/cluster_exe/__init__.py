"""The cluster.exe syntax of ``cluster``: option tables, parser, help and execution."""
