"""Background workers of the service: fencing, witness, health probe, notifications, console and others."""
