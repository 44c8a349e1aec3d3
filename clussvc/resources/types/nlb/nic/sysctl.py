"""Kernel settings (sysctl) that an NLB host needs on its interfaces, and their restoration afterwards.

A virtual address is on the loopback interface, and by default Linux answers ARP on *every* interface for all its
addresses. No interface may answer for a virtual address or use it as an ARP source: a client that learned the MAC
address of a second NIC on the segment would bypass the filter. The other interfaces are restricted as little as
possible. They only ignore requests for addresses of the scope *host* (``arp_ignore`` 3), which virtual addresses have.

Several NLB clusters, each with its own process, may need the same setting on one machine. A ledger in the node's run
directory records each setting's original value, current value and holders. The last holder to release a setting
restores it. The ledger is written before anything is changed, so that crash cleanup knows what to undo. It is ignored
after a reboot.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.nlb.config.parameters import ClusterParameters
from clussvc.nlb.mac import OperationMode
from clussvc.system.net.rtnetlink import Link
from clussvc.system.process.procfs import boot_id

LEDGER_FILE: Final = "kernel-settings"
_PROC: Final = Path("/proc/sys/net")

_SUFFICIENT: Final[Mapping[str, tuple[int, ...]]] = {"arp_ignore": (1, 2, 3, 8), "arp_announce": (2,)}
"""Values that are sufficient, so that a stricter value set by an administrator is kept. The kernel uses the maximum of
the interface's value and that of ``all``.
"""


def settings_for(link: Link, other_links: Iterable[Link], cluster: ClusterParameters) -> dict[str, str]:
    """Return the settings for the cluster's interface and the other interfaces, by path below /proc/sys/net."""
    wanted = {f"ipv4/conf/{link.name}/arp_ignore": "1", f"ipv4/conf/{link.name}/arp_announce": "2"}
    names = [link.name]
    for other in other_links:
        if other.index != link.index and other.uses_arp:
            names.append(other.name)
            wanted |= {f"ipv4/conf/{other.name}/arp_ignore": "3", f"ipv4/conf/{other.name}/arp_announce": "2"}
    if cluster.mode is not OperationMode.UNICAST:
        # Drop unicast packets in multicast frames. The filter rewrites the frames that it accepts to unicast, but a
        # second NIC receives the same frames and has no filter.
        for name in names:
            wanted |= {f"{family}/conf/{name}/drop_unicast_in_l2_multicast": "1" for family in ("ipv4", "ipv6")}
    if cluster.mode is OperationMode.IGMP:
        wanted[f"ipv4/conf/{link.name}/force_igmp_version"] = str(cluster.igmp_version)
    return wanted


def acquire_settings(directory: Path, holder: str, wanted: Mapping[str, str]) -> None:
    """Apply these settings until ``holder`` releases them. Settings that this kernel does not have are skipped.

    May be called again with more settings. Raises OSError if one cannot be set.
    """
    with _locked_ledger(directory) as ledger:
        for gone in [name for name in ledger if _read(name) is None]:
            del ledger[gone]
        for name, value in wanted.items():
            entry = ledger.get(name)
            if entry is None:
                before = _read(name)
                if before is None or _is_sufficient(name, before, value):
                    continue
                entry = ledger[name] = {"before": before, "now": value, "holders": []}
            if entry["holders"] in ([], [holder]):
                entry["now"] = value
            if holder not in entry["holders"]:
                entry["holders"].append(holder)
        _write_ledger(directory, ledger)
        for name in wanted:
            if name in ledger and _read(name) != ledger[name]["now"]:
                _write(name, ledger[name]["now"])


def release_settings(directory: Path, holder: str) -> None:
    """Restore the settings that no other holder needs, unless they were changed externally since. Raises OSError."""
    with _locked_ledger(directory) as ledger:
        for name, entry in list(ledger.items()):
            if holder in entry["holders"]:
                entry["holders"].remove(holder)
            if not entry["holders"]:
                if _read(name) == entry["now"]:
                    _write(name, entry["before"])
                del ledger[name]
        _write_ledger(directory, ledger)


def restore_settings(settings: Mapping[str, str]) -> None:
    """Restore settings that an earlier release recorded. Raises OSError."""
    for name, value in settings.items():
        _write(name, value)


def _is_sufficient(name: str, present: str, wanted: str) -> bool:
    """Return whether the present value can be kept."""
    which = name.rpartition("/")[2]
    if which not in _SUFFICIENT:
        return present == wanted
    of_all = _read(f"ipv4/conf/all/{which}") or "0"
    return max(int(present), int(of_all)) in _SUFFICIENT[which]


def _read(name: str) -> str | None:
    """Return the value of a setting, or None if it does not exist (any more)."""
    try:
        return (_PROC / name).read_text().strip()
    except OSError:
        return None


def _write(name: str, value: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        (_PROC / name).write_text(value)


@contextlib.contextmanager
def _locked_ledger(directory: Path) -> Iterator[dict[str, Any]]:
    """Lock the ledger against other processes, and yield its entries."""
    # unguarded: the service's run directory
    lock = os.open(directory / f"{LEDGER_FILE}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        held: dict[str, Any] = {}
        with contextlib.suppress(FileNotFoundError, ValueError, KeyError):
            stored = json.loads((directory / LEDGER_FILE).read_text())
            held = stored["settings"] if stored["boot"] == boot_id() else {}
        yield held
    finally:
        os.close(lock)


def _write_ledger(directory: Path, ledger: Mapping[str, Any]) -> None:
    if not ledger:
        (directory / LEDGER_FILE).unlink(missing_ok=True)
        return
    fresh = directory / f"{LEDGER_FILE}.new"
    fresh.write_text(json.dumps({"boot": boot_id(), "settings": ledger}))
    fresh.replace(directory / LEDGER_FILE)
