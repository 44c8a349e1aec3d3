"""Start and supervision of the port mapper and status monitor that an NFS Share needs for version 3."""

from __future__ import annotations

import errno
import json
import sys
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import with_remedy
from clussvc.plugin.sdk.paths import private_run_directory
from clussvc.plugin.types.base import Resource
from clussvc.plugin.types.needs import missing
from clussvc.resources.types.shares import preload
from clussvc.resources.types.shares.nfs import rpc
from clussvc.resources.types.shares.nfs.properties import ServerProperties

MODULE: Final = "clussvc.resources.types.shares.nfs.rpc_services_main"
CLIENTS_SHOWN_MAX: Final = 10
RPCBIND_REMEDY: Final = (
    "NFS version 3 has its own port mapper at the group's address, so run 'systemctl mask --now rpcbind.socket "
    "rpcbind.service', or restrict rpcbind to the node's own addresses"
)


def obstacles(properties: ServerProperties, address: str) -> list[str]:
    """Return why this node cannot serve version 3 at that address."""
    found = [
        with_remedy(reason, f": {RPCBIND_REMEDY}") for reason in missing(ports=(rpc.PORTMAP_PORT,), address=address)
    ]
    ports = (rpc.MOUNT_PORT, rpc.LOCK_PORT) if properties.version3_locks else (rpc.MOUNT_PORT,)
    found += [
        with_remedy(reason, ": NFS version 3 needs it, so stop that program")
        for reason in missing(ports=ports, address=address)
    ]
    return found + preload.missing_libraries([preload.RPCBIND_REDIRECT])


def start(resource: Resource, properties: ServerProperties, address: str, state: Path) -> dict[str, str]:
    """Start the port mapper, and return the environment variable that tells the preloaded library its port."""
    status = _status_path(resource)
    status.unlink(missing_ok=True)
    argv = [sys.executable, "-m", MODULE, address, str(status), f"--grace={properties.grace_s}"]
    argv += [f"--locks={state}"] * properties.version3_locks + ["--version4"] * properties.version4
    process = resource.start_process(argv, essential=False)
    resource.wait_until(lambda: process.ended is not None or status.exists(), every_ms=10)
    if process.ended is not None:
        reason = resource.last_output().strip().rpartition("\n")[2]
        remedy = f": {RPCBIND_REMEDY}" if f"[Errno {errno.EADDRINUSE}]" in reason else ""
        raise ClusterError("start-failed", f"{reason} ({address}, port {rpc.PORTMAP_PORT}){remedy}")
    resource.need_process(process)
    return {"CLUSSVC_RPCBIND_PORT": str(_status(resource)["port"])}


def report_late_clients(resource: Resource) -> None:
    """Raise a warning while there are clients that could not be notified within the grace period."""
    if late := _status(resource).get("late"):
        resource.raise_warning(
            "lock-recovery",
            "these NFS version 3 clients did not answer within the grace period, and have lost any locks that they "
            f"held: {', '.join(late[:CLIENTS_SHOWN_MAX])}. Restart their programs that use locks, and let the group's "
            "address reach rpcbind and rpc.statd on the clients",
        )
    else:
        resource.clear_warning("lock-recovery")


def _status_path(resource: Resource) -> Path:
    return private_run_directory(resource) / "rpc-services.json"


def _status(resource: Resource) -> dict[str, Any]:
    try:
        return dict(json.loads(_status_path(resource).read_bytes()))
    except FileNotFoundError:
        return {}
