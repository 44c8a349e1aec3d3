"""One server and one state directory at an address: its choice at a start, and the conflicts that rule it out."""
