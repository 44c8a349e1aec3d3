"""Crash handling for the agent pgsqlms of PostgreSQL Automatic Failover (PAF).

That agent can neither stop nor start a server that has crashed, and its monitor action may hang on one. It relies on
Pacemaker to fence the node, or to announce a recovery, for which it starts a crashed primary as a primary. This cluster
kills processes instead of fencing, and allows no primary without a Leadership. It therefore checks for the server
process itself, and runs crash recovery in standby mode.

The functions take the agent's environment.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path, PurePath
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.clone_state import DataPosition
from clussvc.plugin import masking
from clussvc.plugin.types.base import Resource
from clussvc.system.guarded import GuardedPath

AGENT: Final = "pgsqlms"
STANDBY_SIGNAL_SINCE: Final = 12


def has_crashed(environment: Mapping[str, str]) -> bool:
    """Return whether this is pgsqlms, and its server has left a PID file but no process."""
    if environment.get("OCF_RESOURCE_TYPE") != AGENT:
        return False
    data = _data_directory(environment)
    try:
        pid = int((data / "postmaster.pid").read_text().partition("\n")[0])
    except OSError, ValueError:
        return False
    try:
        # After a reboot, the number may belong to another program.
        return not re.match(r"\d+ \(post(gres|master)\) [^ZX]", Path(f"/proc/{abs(pid)}/stat").read_text("latin-1"))
    except OSError as error:
        return isinstance(error, (FileNotFoundError, ProcessLookupError))


def reports_crash(environment: Mapping[str, str], output: str) -> bool:
    """Return whether pgsqlms has found no server process after an unclean shutdown, such as an immediate one."""
    return environment.get("OCF_RESOURCE_TYPE") == AGENT and "the instance has probably crashed" in output


def is_primary(environment: Mapping[str, str]) -> bool:
    """Return whether the stopped server's data directory is that of a primary."""
    markers = "standby.signal", "recovery.conf", "backup_label"
    return not any((_data_directory(environment) / each).exists(follow_symlinks=False) for each in markers)


def recover(resource: Resource, environment: Mapping[str, str], limit_ms: int, *, successor: str) -> None:
    """Start a crashed server as a standby.

    ``successor`` names the node that was promoted last, if that is another one. Raises ClusterError(``agent-failed``).
    """
    data = _data_directory(environment)
    if float((data / "PG_VERSION").read_text()) < STANDBY_SIGNAL_SINCE:
        raise ClusterError("agent-failed", f"the server in {data} has crashed; recover it and shut it down cleanly")
    if is_primary(environment) and successor:
        raise ClusterError(
            "agent-failed",
            f"the server in {data} crashed as a primary, and {successor} has been promoted since. Rebuild it as a "
            "standby with pg_rewind or pg_basebackup",
        )
    program = PurePath(environment.get("OCF_RESKEY_bindir", "/usr/bin"), "pg_ctl")
    start = [str(program), "start", "-D", _pgdata(environment), "-t", str(limit_ms // 1000 + 1)]
    if options := environment.get("OCF_RESKEY_start_opts"):
        start += ["-o", options]
    for command in (["touch", str(data / "standby.signal")], start):
        result = resource.run(command, limit_ms=limit_ms, user=environment.get("OCF_RESKEY_system_user", "postgres"))
        if result.status:
            raise ClusterError("agent-failed", f"crash recovery of {data} failed: {masking.tail(result.output, 500)}")


def position(resource: Resource, environment: Mapping[str, str], promotion: int) -> DataPosition | None:
    """Read the stopped server's position from its control file. Return None if that fails."""
    program = PurePath(environment.get("OCF_RESKEY_bindir", "/usr/bin"), "pg_controldata")
    command = ["env", "LC_ALL=C", str(program), str(_data_directory(environment))]
    output = resource.run(command, user=environment.get("OCF_RESKEY_system_user", "postgres")).output
    timelines = re.findall(r"(?:checkpoint's TimeLineID|ending loc's timeline): *(\d+)", output)
    locations = re.findall(r"(?:Latest checkpoint|recovery ending) location: *([0-9A-F]+)/([0-9A-F]+)", output)
    if not timelines or not locations:
        return None
    return DataPosition(
        timeline=max(map(int, timelines)),
        is_primary=is_primary(environment) and not re.search(r"cluster state:.* in (archive )?recovery", output),
        lsn=max(int(high, 16) << 32 | int(low, 16) for high, low in locations),
        promotion=promotion,
    )


def _pgdata(environment: Mapping[str, str]) -> str:
    return environment.get("OCF_RESKEY_pgdata", "/var/lib/pgsql/data")


def _data_directory(environment: Mapping[str, str]) -> GuardedPath:
    return GuardedPath(environment.get("OCF_RESKEY_datadir") or _pgdata(environment))
