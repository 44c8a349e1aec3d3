"""The check of a path that starts at a resource's disk."""

from __future__ import annotations

import posixpath


def escape_problem(path: str) -> str:
    """Return the problem and its remedy if a relative path leaves the directory in which it starts."""
    if posixpath.normpath(path).partition("/")[0] != "..":
        return ""
    return f"{path!r} is outside the shared disk; give a path on the disk, or an absolute path"
