"""Data that commits, repairs and administration must not lose."""
