"""Waits for the load-balancing hosts in front of an instance: until they have drained, and until they serve again."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.run import Run
from clussvc.model.resources.deployments import DrainedHost
from clussvc.model.win32 import Win32

if TYPE_CHECKING:
    from clussvc.api.results.nlb import FarmHostRow

_MAY_HAVE_CLIENTS: Final = ("converged", "default", "converging", "draining", "unknown")


def await_drained(run: Run, hosts: Sequence[DrainedHost], check: Callable[[], object]) -> None:
    """Wait until the hosts have no connections, or their time is up. ``check`` may raise to end the wait."""
    began_s = run.now_s()
    for host in hosts:
        run.progress(f"Draining {host.node} from {host.farm}...")
        limit_s = host.drain_s
        while _may_have_clients(_host_row(run, host)):
            if run.now_s() - began_s >= limit_s:
                # The host keeps passing their packets, so that the server can close them between two requests.
                run.progress(f"{host.node} still has connections after {limit_s} s. They end when the server stops.")
                break
            run.sleep(waits.pause_s(run.now_s() - began_s))
            check()


def await_serving(run: Run, hosts: Sequence[DrainedHost], limit_s: float | None, check: Callable[[], object]) -> None:
    """Wait until the hosts accept clients for the rules that they served before. Raises Failed."""
    began_s = run.now_s()
    for host in hosts:
        while True:
            row = _host_row(run, host)
            if row is None or _serves(row, host):
                break
            if limit_s is not None and run.now_s() - began_s >= limit_s:
                problem = f"{host.node} did not rejoin {host.farm} within {limit_s:g} s. {row['because']}"
                raise Failed(Win32.IO_PENDING, problem.strip(), "host-not-serving")
            run.sleep(waits.pause_s(run.now_s() - began_s))
            check()


def _host_row(run: Run, host: DrainedHost) -> FarmHostRow | None:
    """Return the state of a host, or None if it no longer exists or its node is down."""
    rows = (row for farm in run.call(api.nlb.health(host.farm)) for row in farm["hosts"])
    return next((row for row in rows if row["node"] == host.node and row["state"] not in ("down", "spare")), None)


def _may_have_clients(row: FarmHostRow | None) -> bool:
    return row is not None and row["state"] in _MAY_HAVE_CLIENTS


def _serves(row: FarmHostRow, host: DrainedHost) -> bool:
    if row["desired"] != "started" or row["state"] == "offline":
        return True  # An administrator has stopped it in the meantime.
    rules = (rule for rule in row["rules"] if rule["title"] in host.rules)
    return row["state"] in ("converged", "default") and all(rule["state"] == "enabled" for rule in rules)
