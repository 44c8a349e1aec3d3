"""What a machine says of itself; before it is a node, as ``clussvc survey``, to whoever is about to make it one."""

from __future__ import annotations

import contextlib
import ipaddress
import json
import os
import platform
import shutil
import socket
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from clussvc import __version__
from clussvc.comms.sounding import sound, start_echo
from clussvc.linux import rtnetlink
from clussvc.linux.reserved_disks import tells_reservations
from clussvc.model.errors import ClusterError
from clussvc.quorum.devices.facts import candidates
from clussvc.setup.extensions import call_extensions
from clussvc.setup.lifecycle import refuse_second_cluster
from clussvc.setup.node_file import DEFAULT_DATA, DEFAULT_FILE
from clussvc.setup.own_addresses import reachable


def inventory(folder: Path) -> dict[str, Any]:
    """With the room and the speed of the disk of that folder."""
    with tempfile.TemporaryFile(dir=folder, buffering=0) as trial:
        began_s = time.monotonic()
        for _ in range(3):
            trial.write(bytes(4_096))
            os.fdatasync(trial)
        sync_ms = round((time.monotonic() - began_s) * 1000 / 3, 1)
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    system = f"Linux {platform.release()}, Python {platform.python_version()}"
    return {
        "version": __version__,
        "machine": f"{system}, {os.cpu_count()} cores, {memory_gb:.0f} GiB",
        "free_mb": shutil.disk_usage(folder).free >> 20,
        "sync_ms": sync_ms,
    }


_CURRENT = Path(sys.prefix).parent / "current"


def installed_prefix() -> Path:
    """The environment from which a service would start now."""
    return _CURRENT.resolve() if _CURRENT.is_symlink() and _CURRENT.parent.name == "clussvc" else Path(sys.prefix)


def releases() -> dict[str, str]:
    """The one that ``runs`` and the one that is ``installed``; the Debian package keeps them side by side."""
    from importlib import metadata

    if _CURRENT.is_symlink() and _CURRENT.parent.name == "clussvc":
        return {"runs": Path(sys.prefix).name, "installed": installed_prefix().name}
    return {"runs": __version__, "installed": metadata.version("clussvc")}


def survey() -> None:
    """A line of JSON for each that comes in: ``facts``, ``clock``, ``listen``, and then the ``ways`` to the others."""
    with contextlib.ExitStack() as listeners:
        for asked in map(json.loads, sys.stdin):
            said: dict[str, Any] = {}
            if asked["topic"] == "facts":
                said = _facts(asked["cluster"])
            elif asked["topic"] == "listen":
                said["ports"] = start_echo(asked["word"], asked["addresses"], asked["port"])
                for address in asked["addresses"]:
                    family = socket.AF_INET6 if ":" in address else socket.AF_INET
                    try:
                        listeners.enter_context(socket.create_server((address, asked["port"]), family=family))
                    except OSError:
                        said["ports"][address] = 0
            elif asked["topic"] == "ways":
                said["ways"] = [
                    {**way, "stream": "ms" in way and _connects(way)} for way in sound(asked["word"], asked["ways"])
                ]
            print(json.dumps({"clock_ms": time.time_ns() // 1_000_000, **said}), flush=True)


def _facts(cluster: str) -> dict[str, Any]:
    if os.geteuid():
        raise ClusterError("access-denied", "only root can make this machine a node; write root@HOST")
    name = platform.node().split(".")[0]
    refuse_second_cluster(DEFAULT_FILE, DEFAULT_DATA)
    call_extensions(DEFAULT_FILE, "check", cluster, name)
    subnets = {
        str(each.address): ipaddress.ip_network((each.address, each.prefix), strict=False)
        for each in rtnetlink.own_addresses()
    }
    homes: dict[str, str] = {}
    for address, _ in reachable(()):
        homes.setdefault(str(subnets[address]), address)
    return {
        **inventory(DEFAULT_DATA if DEFAULT_DATA.is_dir() else DEFAULT_DATA.parent),
        "name": name,
        "homes": homes,
        "disks": {each.place: tells_reservations(each.place) for each in candidates()},
        "watchdog": Path("/dev/watchdog").exists(),
    }


def _connects(way: dict[str, Any]) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((way["address"], way["port"]), 2, (way["own"], 0)):
        return True
    return False
