"""Stopping everything after a lost lease or a crash: deadman, terminate-all, undo log, self-fencing, last will."""
