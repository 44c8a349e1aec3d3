"""The parts of :mod:`clussvc.admin.server`: sockets, accept loops, message checks, and the calls of handlers."""
