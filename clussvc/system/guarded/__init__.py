"""File access by root in directories that other users control; see ``docs/decisions/guarded-paths.md``."""

from clussvc.system.guarded.path import GuardedPath
from clussvc.system.guarded.walk import UnsafePathError

__all__ = ["GuardedPath", "UnsafePathError"]
