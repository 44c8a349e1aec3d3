"""File access by root in directories that other users control; see ``docs/decisions/guarded-paths.md``."""

from clussvc.linux.guarded.path import GuardedPath
from clussvc.linux.guarded.walk import UnsafePathError

__all__ = ["GuardedPath", "UnsafePathError"]
