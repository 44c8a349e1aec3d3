"""The replicated log with its real files, devices and connections."""
