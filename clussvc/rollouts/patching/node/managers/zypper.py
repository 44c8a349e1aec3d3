"""zypper, and the exit statuses with which it reports more than success or failure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from clussvc.rollouts.patching.node.host import QUERY_TIMEOUT_S, query
from clussvc.rollouts.patching.node.managers.rpm import RPM_LOCKS, RpmManager

REBOOT_NEEDED: Final = 102
RUN_AGAIN: Final = 103
"""zypper has updated itself, and left the other updates for another run."""
RUNS_MAX: Final = 3
FAILURES: Final = {
    6: "no repository is defined",
    7: "zypper is locked",
    100: "patches are still needed",
    101: "security patches are still needed",
    RUN_AGAIN: f"zypper asked to be run again {RUNS_MAX} times",
    104: "a package was not found",
    105: "zypper was interrupted",
    106: "a repository could not be refreshed",
    107: "the script of a package failed",
}
_ZYPPER: Final = ("zypper", "--non-interactive")


class Zypper(RpmManager):
    """zypper. An update changes no vendor, and accepts no new licence or signing key."""

    name = "zypper"
    lock_files = RPM_LOCKS
    pid_files = ("run/zypp.pid",)

    def refresh(self) -> tuple[str, ...]:
        return (*_ZYPPER, "refresh")

    def download(self) -> tuple[str, ...]:
        return (*self.upgrade(), "--download-only")

    def upgrade(self) -> tuple[str, ...]:
        return (*_ZYPPER, "--no-refresh", "update")

    def pending(self, timeout_s: float = QUERY_TIMEOUT_S) -> Mapping[str, str] | None:
        return _list_updates(timeout_s)

    def offered(self) -> Mapping[str, str]:
        return _list_updates(QUERY_TIMEOUT_S, "--all") or {}


def _list_updates(timeout_s: float, *options: str) -> dict[str, str] | None:
    listing = query(*_ZYPPER, "--no-refresh", "--xmlout", "list-updates", *options, timeout_s=timeout_s)
    if listing.returncode:
        return None
    versions = {}
    for element in re.findall(r"<update [^>]*>", listing.stdout):
        attributes = dict(re.findall(r'(\S+)="([^"]*)"', element))
        versions[attributes["name"]] = attributes["edition"].rpartition(":")[2]
    return versions
