"""Machine inventory: the facts that a machine reports about itself, also as ``clussvc survey`` before it is a node."""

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
from clussvc.consensus.devices.discovery import candidates
from clussvc.consensus.transport.net_probe import probe_paths, start_echo
from clussvc.model.errors import ClusterError
from clussvc.setup.bootstrap import refuse_second_cluster
from clussvc.setup.extensions import call_extensions
from clussvc.setup.local_addresses import reachable_addresses
from clussvc.setup.node_config import DEFAULT_DATA, DEFAULT_FILE
from clussvc.system.host.hypervisor import is_virtual
from clussvc.system.net import rtnetlink
from clussvc.system.storage.reserved_disks import reports_reservations


def inventory(directory: Path) -> dict[str, Any]:
    """Return the machine's version, hardware, and the free space and sync latency of the directory's disk."""
    with tempfile.TemporaryFile(dir=directory, buffering=0) as trial:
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
        "free_mb": shutil.disk_usage(directory).free >> 20,
        "sync_ms": sync_ms,
        "virtual": is_virtual(),
    }


def survey() -> None:
    """Run ``clussvc survey``: answer each JSON request on standard input. The topics are ``facts``, ``clock``,
    ``host``, ``listen`` and ``ways`` (network path tests).
    """
    with contextlib.ExitStack() as listeners:
        for request in map(json.loads, sys.stdin):
            reply: dict[str, Any] = {}
            if request["topic"] == "facts":
                reply = _facts(request["cluster"])
            elif request["topic"] == "host":
                from clussvc.setup.host_check import check_candidate

                reply = check_candidate(request["peers"], request["port"])
            elif request["topic"] == "listen":
                reply["ports"] = start_echo(request["word"], request["addresses"], request["port"])
                for address in request["addresses"]:
                    family = socket.AF_INET6 if ":" in address else socket.AF_INET
                    try:
                        listeners.enter_context(socket.create_server((address, request["port"]), family=family))
                    except OSError:
                        reply["ports"][address] = 0
            elif request["topic"] == "ways":
                reply["ways"] = [
                    {**path, "stream": "ms" in path and _connects(path)}
                    for path in probe_paths(request["word"], request["ways"])
                ]
            print(json.dumps({"clock_ms": time.time_ns() // 1_000_000, **reply}), flush=True)


def _facts(cluster: str) -> dict[str, Any]:
    if os.geteuid():
        raise ClusterError(
            "access-denied", "only root can make this machine a node; write root@HOST, or join it with a token and sudo"
        )
    name = platform.node().split(".")[0]
    refuse_second_cluster(DEFAULT_FILE, DEFAULT_DATA)
    call_extensions(DEFAULT_FILE, "check", cluster, name)
    subnets = {
        str(each.address): ipaddress.ip_network((each.address, each.prefix), strict=False)
        for each in rtnetlink.own_addresses()
    }
    homes: dict[str, str] = {}
    for address, _ in reachable_addresses(()):
        homes.setdefault(str(subnets[address]), address)
    return {
        **inventory(DEFAULT_DATA if DEFAULT_DATA.is_dir() else DEFAULT_DATA.parent),
        "name": name,
        "homes": homes,
        "disks": {each.path: reports_reservations(each.path) for each in candidates()},
        "watchdog": Path("/dev/watchdog").exists(),
    }


def _connects(path: dict[str, Any]) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((path["address"], path["port"]), 2, (path["own"], 0)):
        return True
    return False
