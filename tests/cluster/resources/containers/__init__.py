"""Container resources on real nodes."""
