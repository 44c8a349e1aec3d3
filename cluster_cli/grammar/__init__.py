"""The command-line grammar of ``cluster``: option tables, parser and help."""
