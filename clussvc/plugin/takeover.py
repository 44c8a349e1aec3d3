"""What a replica reports about its ability to take over."""

from clussvc.replication.rules.takeover import UNREACHABLE, Backlog

__all__ = ["UNREACHABLE", "Backlog"]
