"""Conversion of data that earlier releases have stored. No other package knows a functional level below 4."""
