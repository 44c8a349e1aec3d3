"""The Print Spooler type (CUPS)."""
