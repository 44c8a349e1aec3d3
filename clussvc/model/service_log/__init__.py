"""The service log: parsing its lines, log levels and trace components."""
