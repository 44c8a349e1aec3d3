"""Tells data from logs, caches and other files that a program can do without, by their paths alone."""

from __future__ import annotations

import re
from collections.abc import Iterable
from itertools import takewhile
from typing import Final

from clussvc.state.paths.known_paths import is_within

DIRECTORIES_MAX: Final = 6
TEXT_LENGTH_MAX: Final = 400
"""The directories of one program together, so that their note is never cut."""


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


_SYSTEM_DIRECTORIES: Final = _words(
    "/tmp /var/tmp /run /var/run /var/lock /var/log /var/cache /var/crash /dev /proc /sys /boot "  # noqa: S108
    "/usr/bin /usr/sbin /usr/lib /usr/lib64 /usr/share /var/lib/containers /var/lib/systemd"
)
_DIRECTORY_NAMES: Final = _words("log logs tmp temp run pids locks npm node_modules site-packages")
_DIRECTORY_ENDINGS: Final = ("cache", "caches", "_temp", "_tmp", "-logs", "_logs")
_FILE_ENDINGS: Final = re.compile(
    r"(?:^|[._-])(?:log|out|err|pid|lock|lck|tmp|temp|cache|swp|pyc|history)(?:[._-](?:[0-9]+|gz|xz|zst|old|txt))*$"
)
_PLAIN_NAME: Final = re.compile(r"""[^\s,"]+(?: [^\s,"]+)*""")


def may_hold_data(directory: str) -> bool:
    """Return whether files below a directory may be data."""
    names = [name.strip("._") for name in directory.lower().split("/")]
    is_scratch = any(name in _DIRECTORY_NAMES or name.endswith(_DIRECTORY_ENDINGS) for name in names)
    return not is_scratch and not is_within(directory, _SYSTEM_DIRECTORIES)


def may_be_data(file: str) -> bool:
    """Return whether a file may be data."""
    directory, _, name = file.rpartition("/")
    return may_hold_data(directory) and not _FILE_ENDINGS.search(name.lower())


def summarized(directories: Iterable[str]) -> tuple[str, ...]:
    """Return a few directories that contain all of these. The deepest ones give way to their parents first."""
    paths = {tuple(takewhile(_is_plain, filter(None, directory.split("/")))) for directory in directories}
    depth = max(map(len, paths), default=0)
    while True:
        cut = {path[:depth] for path in paths}
        outermost = (path for path in cut if not any(path[:length] in cut for length in range(len(path))))
        summary = tuple(sorted("/" + "/".join(path) for path in outermost))
        if len(summary) <= DIRECTORIES_MAX and sum(map(len, summary)) <= TEXT_LENGTH_MAX:
            return summary
        depth -= 1


def _is_plain(name: str) -> bool:
    """Return whether a name can be shown, and pasted into a list of paths."""
    return name.isprintable() and _PLAIN_NAME.fullmatch(name) is not None
