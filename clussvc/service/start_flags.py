"""Start flags: options that apply to one start of the service (MSCS: ``net start clussvc /fixquorum``)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.errors import ClusterError


@dataclass(frozen=True, slots=True, kw_only=True)
class StartFlags:
    """The flags of this start."""

    fixquorum: bool = False
    """Show this node's stored state without taking part in the cluster, until an administrator chooses another quorum.
    That forces quorum on this node alone.
    """
    noquorumlogging: bool = False
    """Show the stored state likewise, read the log without writing to it, and report any damage."""
    resetquorumlog: bool = False
    """Rebuild a damaged log from this node's stored state; no effect on an intact log.

    If the log is replicated on several nodes, this node instead waits until the cluster starts a new log.
    """
    forcequorum: tuple[str, ...] = ()
    """Force quorum: continue with only these nodes, a majority of which is the quorum from now on. Empty for a normal
    start.
    """
    nogroupinfoevtlogging: bool = False
    """Leave group online and offline events out of the service log. The event history still has them."""
    norepevtlogging: bool = False
    """No effect. In MSCS it stops the replication of a node's event log, which is never replicated here."""

    @property
    def without_effect(self) -> tuple[str, ...]:
        """Sentences that explain the given flags that are accepted but have no effect."""
        return (NOREPEVTLOGGING_NOTE,) if self.norepevtlogging else ()

    @property
    def observer_flag(self) -> str:
        """The flag that keeps this node from taking part in the cluster, or an empty string."""
        return "noquorumlogging" if self.noquorumlogging else "fixquorum" if self.fixquorum else ""

    def validate(self) -> None:
        """Raise ClusterError(``switch-refused``) if flags contradict each other."""
        if self.resetquorumlog and self.forcequorum:
            raise ClusterError(
                "switch-refused",
                "--forcequorum needs an intact log, and --resetquorumlog is for a damaged one; give only one of them",
            )
        if self.observer_flag and (self.forcequorum or self.resetquorumlog):
            other = "forcequorum" if self.forcequorum else "resetquorumlog"
            raise ClusterError(
                "switch-refused",
                f"--{self.observer_flag} is read-only, but --{other} changes the log; give only one of them",
            )


ABBREVIATIONS: Final = {
    "fq": "fixquorum",
    "rq": "resetquorumlog",
    "ng": "nogroupinfoevtlogging",
    "nq": "noquorumlogging",
    "fo": "forcequorum",
}
"""The fixed abbreviations of Windows Server 2003."""

GROUP_EVENTS: Final = frozenset({"group.online", "group.offline", "group.partially_online"})

NOREPEVTLOGGING_NOTE: Final = (
    "--norepevtlogging has no effect: service logs are never replicated, and each node builds the event history from "
    "the replicated log. Use --nogroupinfoevtlogging or --loglevel to limit a node's service log"
)


def expand_flags(arguments: list[str]) -> list[str]:
    """Convert flags such as ``/fq`` and ``/fixquorum`` in a command line to options of this program."""
    found = []
    for argument in arguments:
        name, colon, rest = argument.lstrip("/-").partition(":")
        full = ABBREVIATIONS.get(name.casefold(), name.casefold())
        known = full in StartFlags.__dataclass_fields__ or full in ("debug", "loglevel")
        if not argument.startswith(("/", "-")) or not known:
            found.append(argument)
            continue
        found.append(f"--{full}")
        if colon:
            found.append(rest)
    return found
