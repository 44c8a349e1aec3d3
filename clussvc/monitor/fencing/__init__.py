"""Fencing (STONITH) adapters: self-fencing of this machine, and fence agents for others. They make no decisions."""
