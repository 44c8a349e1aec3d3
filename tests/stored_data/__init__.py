"""Data that the releases have stored, frozen, and the tests that open them."""
