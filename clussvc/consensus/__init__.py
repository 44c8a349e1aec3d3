"""The replicated log: its two engines, its devices, its database and its transport."""
