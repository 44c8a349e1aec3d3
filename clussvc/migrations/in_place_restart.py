"""Whether this release can take over from a running service in an in-place restart.

Every release that restarts in place first runs ``clussvc handover`` of the installed one as its child, and continues
unchanged if that fails.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
from pathlib import Path
from typing import Final

from clussvc import api
from clussvc.admin.client import connect
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MIN
from clussvc.setup.node_config import DEFAULT_FILE, read_node_config
from clussvc.system.process.procfs import entries

CALL_TIMEOUT_S: Final = 10.0
_OLD_PYTHON: Final = re.compile(r".*/clussvc/(0\.[0-4]\.[^/]*)/bin/python[^/]*")
"""The interpreter of a package before 0.5.0. Only a package could restart in place into another release."""


def check_running_service(pid: int) -> None:
    """Refuse a service whose cluster is below ``LEVEL_MIN``, or that has kept monitors from before 0.5.0.

    Raises ClusterError: ``handover-failed``, and the errors of the node file and of the connection.
    """
    level = _cluster_level(_config_path(pid))
    if level < LEVEL_MIN:
        raise ClusterError(
            "handover-failed",
            f"the cluster is at functional level {level}, but this release needs level {LEVEL_MIN}. Either upgrade to "
            "0.5.0 node by node and run 'cluster upgrade finish' there, or stop the service on all nodes, install "
            "this release, and start them",
        )
    if release := _old_monitors_release(pid):
        raise ClusterError(
            "handover-failed",
            f"the resource monitors still run release {release}, which this release cannot take over. Drain the node, "
            "and run: systemctl restart clussvc",
        )


def _command_line(pid: int) -> list[str]:
    """Return the arguments of a process; none if it has exited."""
    try:
        return os.fsdecode(Path(f"/proc/{pid}/cmdline").read_bytes()).split("\0")[:-1]
    except OSError:
        return []


def _config_path(pid: int) -> Path:
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--config", type=Path, default=DEFAULT_FILE)
    options, _ = parser.parse_known_args(_command_line(pid))
    return Path(options.config)


def _cluster_level(config_path: Path) -> int:
    socket = read_node_config(config_path).socket
    with connect(socket_path=str(socket), call_timeout_s=CALL_TIMEOUT_S) as client:
        return client.send(api.cluster.version())["level"]


def _old_monitors_release(pid: int) -> str:
    children: list[str] = []
    for thread in entries(f"/proc/{pid}/task"):
        with contextlib.suppress(OSError):
            children += Path(thread, "children").read_text().split()
    for child in children:
        argv = _command_line(int(child))
        if "clussvc.service.monitor_main" in argv and (match := _OLD_PYTHON.fullmatch(argv[0])):
            return match[1]
    return ""
