"""Settings of the kernel that the adapters of a host need, and how they come back to what they were.

A virtual address is on the loopback interface, and Linux answers on *every* adapter for all addresses that it has. So
no adapter of the machine may answer for one, nor speak in its name: a client that learnt the link address of a second
card on the segment would come past the filter. Adapters beside that of the cluster are asked for no more than that:
they keep silent about addresses of the scope *host* (``arp_ignore`` 3), which the virtual ones are.

Several clusters may need the same setting of one machine, each driven by a process of its own. A book in the run
folder of the node says for each setting what it was before, what it is now, and who holds it; the last one that lets
go puts it back. It is written before anything is set, so whoever cleans up after a crash finds what to undo. After a
reboot nothing in it holds any more.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.linux.rtnetlink import Link
from clussvc.nlb.mac import OperationMode
from clussvc.nlb.parameters import ClusterParameters

BOOK: Final = "kernel-settings"
_PROC: Final = Path("/proc/sys/net")
_BOOT: Final = Path("/proc/sys/kernel/random/boot_id")

_ENOUGH: Final[Mapping[str, tuple[int, ...]]] = {"arp_ignore": (1, 2, 3, 8), "arp_announce": (2,)}
"""Values that serve as well as ours, so that an administrator's is not replaced by one that forbids less. What counts
is the greater one of the adapter's and of ``all``."""


def settings_for(link: Link, beside: Iterable[Link], cluster: ClusterParameters) -> dict[str, str]:
    """What the adapter of the cluster needs, and the others ``beside`` it; by path below /proc/sys/net."""
    wanted = {f"ipv4/conf/{link.name}/arp_ignore": "1", f"ipv4/conf/{link.name}/arp_announce": "2"}
    names = [link.name]
    for other in beside:
        if other.index != link.index and other.speaks_arp:
            names.append(other.name)
            wanted |= {f"ipv4/conf/{other.name}/arp_ignore": "3", f"ipv4/conf/{other.name}/arp_announce": "2"}
    if cluster.mode is not OperationMode.UNICAST:
        # What comes by a multicast link address and has not passed the filter, which makes ordinary frames of them, is
        # dropped; a second card hears the same frames and has no filter.
        for name in names:
            wanted |= {f"{family}/conf/{name}/drop_unicast_in_l2_multicast": "1" for family in ("ipv4", "ipv6")}
    if cluster.mode is OperationMode.IGMP:
        wanted[f"ipv4/conf/{link.name}/force_igmp_version"] = str(cluster.igmp_version)
    return wanted


def hold(folder: Path, holder: str, wanted: Mapping[str, str]) -> None:
    """Have these settings until ``holder`` lets go; those that this kernel does not have are passed over. May be
    repeated, with more of them. Raises OSError for one that cannot be set."""
    with _book(folder) as book:
        for gone in [name for name in book if _read(name) is None]:
            del book[gone]
        for name, value in wanted.items():
            entry = book.get(name)
            if entry is None:
                before = _read(name)
                if before is None or _serves(name, before, value):
                    continue
                entry = book[name] = {"before": before, "now": value, "holders": []}
            if entry["holders"] in ([], [holder]):
                entry["now"] = value
            if holder not in entry["holders"]:
                entry["holders"].append(holder)
        _write_book(folder, book)
        for name in wanted:
            if name in book and _read(name) != book[name]["now"]:
                _write(name, book[name]["now"])


def let_go(folder: Path, holder: str) -> None:
    """What nobody else needs is as it was before, unless somebody has changed it since. Raises OSError."""
    with _book(folder) as book:
        for name, entry in list(book.items()):
            if holder in entry["holders"]:
                entry["holders"].remove(holder)
            if not entry["holders"]:
                if _read(name) == entry["now"]:
                    _write(name, entry["before"])
                del book[name]
        _write_book(folder, book)


def put_back(settings: Mapping[str, str]) -> None:
    """Set them as an earlier release has written them down. Raises OSError."""
    for name, value in settings.items():
        _write(name, value)


def _serves(name: str, present: str, wanted: str) -> bool:
    """Whether nothing needs to be changed."""
    which = name.rpartition("/")[2]
    if which not in _ENOUGH:
        return present == wanted
    of_all = _read(f"ipv4/conf/all/{which}") or "0"
    return max(int(present), int(of_all)) in _ENOUGH[which]


def _read(name: str) -> str | None:
    """None: this kernel, or this machine by now, does not have it."""
    try:
        return (_PROC / name).read_text().strip()
    except OSError:
        return None


def _write(name: str, value: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        (_PROC / name).write_text(value)


@contextlib.contextmanager
def _book(folder: Path) -> Iterator[dict[str, Any]]:
    """What is held, while no other process looks at it."""
    lock = os.open(folder / f"{BOOK}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        held: dict[str, Any] = {}
        with contextlib.suppress(FileNotFoundError, ValueError, KeyError):
            said = json.loads((folder / BOOK).read_text())
            held = said["settings"] if said["boot"] == _BOOT.read_text().strip() else {}
        yield held
    finally:
        os.close(lock)


def _write_book(folder: Path, book: Mapping[str, Any]) -> None:
    if not book:
        (folder / BOOK).unlink(missing_ok=True)
        return
    fresh = folder / f"{BOOK}.new"
    fresh.write_text(json.dumps({"boot": _BOOT.read_text().strip(), "settings": book}))
    fresh.replace(folder / BOOK)
