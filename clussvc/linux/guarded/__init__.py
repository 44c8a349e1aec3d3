"""File access by root in directories that other users control; see ``docs/decisions/guarded-paths.md``."""

from clussvc.linux.guarded.path import GuardedPath
from clussvc.linux.guarded.walk import UnsafePathError
from clussvc.moved_modules import adapt_earlier_process

__all__ = ["GuardedPath", "UnsafePathError"]

adapt_earlier_process()
