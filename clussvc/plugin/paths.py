"""File access by root in the directories of a service's user. Added in version 2 of the interface."""

from clussvc.linux.guarded import GuardedPath, UnsafePathError
from clussvc.resources.sdk.secret_files import remember_secret_files

__all__ = ["GuardedPath", "UnsafePathError", "remember_secret_files"]
