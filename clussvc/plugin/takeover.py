"""What a replica reports about its ability to take over."""

from clussvc.state.replication.takeover import UNREACHABLE, Backlog

__all__ = ["UNREACHABLE", "Backlog"]
