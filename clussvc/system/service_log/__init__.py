"""The service log and the system log. The event history is in the configuration database."""
