"""Runs a server's own client against its primary, with a password that is valid only for this session."""

from __future__ import annotations

import secrets
import signal
import subprocess
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from clussvc.plugin.databases.logins import Login

if TYPE_CHECKING:
    from clussvc.plugin.commands.output.screen import Screen
    from clussvc.plugin.replica_admin.operations.replica_set import ReplicaSet


def admin_login(server: ReplicaSet) -> Login:
    """Have the job ``databases.open_login`` give the administrators' role a new password. Raises Failed."""
    from clussvc import api
    from clussvc.api.engine.jobs import run_job
    from clussvc.plugin.replica_admin.operations.replica_set import failure

    cluster, node = server.cluster, server.primary_node
    if not node:
        raise failure(f"{server.group} has no primary. Start the group first.", "no-primary")
    password = f"Aa1-{secrets.token_hex(16)}"
    opened = run_job(cluster, server.replica, "databases.open_login", node=node, password=password)
    addresses = cluster.call(api.group.health(server.group))["addresses"]
    if len(addresses) != 1:
        addresses = cluster.call(api.node.status(node))[0]["addresses"]
    return Login(host=addresses[0], port=opened["port"], user=opened["user"], password=password)


def run_client(argv: Sequence[str], environment: Mapping[str, str]) -> Screen:
    """Run a client on the terminal, and return its exit status. Raises Failed if it is not installed."""
    from clussvc.model.win32 import Win32
    from clussvc.plugin.commands.output.screen import Screen
    from clussvc.plugin.replica_admin.operations.replica_set import failure

    previous = signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C cancels the client's query.
    try:
        status = subprocess.run(argv, env=environment, check=False).returncode
    except FileNotFoundError:
        raise failure(f"{argv[0]} is not installed on this machine. Install it.", "program-not-found") from None
    finally:
        signal.signal(signal.SIGINT, previous)
    if not status:
        return Screen(text="", data={"exit_status": 0})
    exit_code = status if status > 0 else 128 - status
    problem = f"{argv[0]} ended with exit status {exit_code}."
    data = {"exit_status": exit_code}
    return Screen(text="", data=data, status=Win32.RESOURCE_FAILED, failure=problem, exit_code=exit_code)
