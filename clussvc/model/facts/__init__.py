"""Facts: what events, reasons and statuses say, as codes with typed fields. See docs/decisions/facts.md."""
