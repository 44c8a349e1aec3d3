"""What a node leaves on its machine outside the service: running resources, and start guards."""

from __future__ import annotations

import contextlib
import json
import queue
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import MonitorFailed
from clussvc.model.monitor_messages import EverythingTerminated, MonitorDied, MonitorReport, TerminateEverything
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import complete_private
from clussvc.monitor.client.leftovers import release_leftovers
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors, mark_clean, monitor_directory
from clussvc.monitor.fencing.armed_record import disarm_recorded, read_armed
from clussvc.monitor.fencing.self_fence import fence_self, parse_methods
from clussvc.plugin.monitor_link.connection import MonitorClient
from clussvc.plugin.sdk.catalogue import package_points
from clussvc.resources.catalogue import WITH_START_GUARDS, installed_types
from clussvc.setup.bootstrap import kill_orphaned_monitors, orphaned_monitors, service_lock
from clussvc.setup.node_config import NodeConfig

TERMINATE_S: Final = 60.0
"""How long a monitor may take to terminate leftovers. Each of its steps takes a few seconds at most."""
SURVIVORS_S: Final = 1.0
"""How long ``release`` leaves the work to monitors that have survived the service."""
GUARDS_S: Final = 10.0
POLL_INTERVAL_S: Final = 0.1
STOP_MS: Final = 5_000
MONITORS_AT_ONCE: Final = 8


def update_guards(data: Path, resources: Sequence[Resource]) -> None:
    """Make these the only guarded resources of the node with this data directory. Raises ClusterError or OSError."""
    for kind in map(installed_types().find, WITH_START_GUARDS):
        own = [resource for resource in resources if resource.type.casefold() == kind.info.name.casefold()]
        started = [complete_private(kind.info, each.private) for each in own if each.persistent_state]
        stopped = [complete_private(kind.info, each.private) for each in own if not each.persistent_state]
        kind.guard_starts(data, started, stopped)


def guard_request(type_name: str, data: Path, resources: Sequence[Resource]) -> dict[str, Any]:
    """Return the request with which the inspector process does the same for the type of a package."""
    own = [resource for resource in resources if resource.type.casefold() == type_name.casefold()]
    started = [dict(resource.private) for resource in own if resource.persistent_state]
    stopped = [dict(resource.private) for resource in own if not resource.persistent_state]
    return {"ask": "guards", "type": type_name, "node": str(data), "started": started, "stopped": stopped}


def remove_guards(data: Path) -> None:
    """Remove the guards of all types. A broken package cannot prevent that. Raises ClusterError or OSError."""
    update_guards(data, ())
    words = (sys.executable, "-m", "clussvc.service.type_inspector_main")
    for name in package_points():
        request = json.dumps(guard_request(name, data, ())) + "\n"
        with contextlib.suppress(subprocess.TimeoutExpired):
            subprocess.run(words, input=request, text=True, stdout=subprocess.DEVNULL, timeout=GUARDS_S, check=False)


def release(file: NodeConfig) -> None:
    """Terminate the resources of a service that has ended, and self-fence if that fails (rule R4).

    Raises ClusterError: ``already-running``, ``resources-left``.
    """
    with service_lock(file.data):
        problem = terminate_resources(file.run, SURVIVORS_S)
        if not problem:
            disarm_recorded(file.run)
            return
    entries = file.self_fence or read_armed(file.run).entries
    # A dead service no longer feeds the watchdog.
    if methods := tuple(method for method in parse_methods(entries) if method.kind != "watchdog"):
        print(f"clussvc: this machine fences itself: {problem}", flush=True)
        fence_self(methods, expire_watchdog=lambda: None, report=lambda method, text: print(f"{method}: {text}"))
    raise ClusterError("resources-left", f"resources may still be running ({problem}). Stop them, or reboot")


def terminate_resources(run: Path, wait_s: float) -> str:
    """Wait for the monitors of a stopped service to terminate their resources and exit, and kill those that do not.

    Their leftovers are terminated by new monitors, as at any start. Returns a description of any failure.
    """
    deadline_s = time.monotonic() + wait_s
    while orphaned_monitors(run) and time.monotonic() < deadline_s:
        time.sleep(POLL_INTERVAL_S)
    kill_orphaned_monitors(run)
    directories = {monitor: monitor_directory(run, monitor) for monitor in dirty_monitors(run)}
    for directory in directories.values():
        release_leftovers(directory)
    with ThreadPoolExecutor(MONITORS_AT_ONCE) as pool:
        problems = list(pool.map(_terminate_leftovers, directories.values()))
    for monitor, problem in zip(directories, problems, strict=True):
        if not problem:
            mark_clean(run, monitor)
    return "; ".join(filter(None, problems))


def _terminate_leftovers(directory: Path) -> str:
    """Terminate the leftovers of the monitor with this directory. Returns a description of any failure."""
    reports: queue.SimpleQueue[MonitorReport] = queue.SimpleQueue()
    host = MonitorClient((sys.executable, "-m", "clussvc.service.monitor_main"), directory, reports.put)
    try:
        host.start()
        host.send(TerminateEverything(ticket=1, why="its service has ended"))
        deadline_s = time.monotonic() + TERMINATE_S
        while True:
            match reports.get(timeout=max(deadline_s - time.monotonic(), 0)):
                case EverythingTerminated(left=left):
                    return f"the leftovers of {', '.join(left)} cannot be terminated" if left else ""
                case MonitorDied(why=reason):
                    return MonitorFailed(monitor="the resource monitor", error=reason)
    except queue.Empty:
        return f"they were not terminated within {TERMINATE_S:g} s"
    except ClusterError as error:
        return error.message
    finally:
        host.stop(STOP_MS)
