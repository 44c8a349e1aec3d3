"""File access by root in the directories of a service's user. Added in version 2 of the interface."""

from clussvc.linux.guarded import GuardedPath, UnsafePathError

__all__ = ["GuardedPath", "UnsafePathError"]
