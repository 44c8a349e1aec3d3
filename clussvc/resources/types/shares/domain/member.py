"""The domain membership of a running File Server, as its resource starts and checks it.

Nothing here waits for a domain controller, and no problem of the domain makes the resource fail: it would be the same
on every other node.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import signal
import socket
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.base import Process, Resource, update_warning, values_of
from clussvc.plugin.types.config_check import Trial
from clussvc.resources.types.shares.domain import membership, namespace, supervisor
from clussvc.resources.types.shares.domain.membership import Membership
from clussvc.resources.types.shares.domain.tools import Tools, missing_packages
from clussvc.resources.types.shares.values.domains import PROPERTIES, settings_of
from clussvc.system.files import read_record, short_path

WINBIND_WAIT_MS: Final = 5_000
"""How long a start waits for winbindd to listen. After that the server goes online without it."""
REPAIR_TIMEOUT_MS: Final = 3_000
SMBD_PID: Final = "smbd.pid"


def ready(values: Mapping[str, PropertyValue]) -> Sequence[str]:
    """Return what this node lacks for a server with these properties."""
    return missing_packages() if values.get("Domain") else ()


def check_change(values: Mapping[str, PropertyValue], trial: Trial) -> list[str]:
    """Return the conflicts of the properties with the membership on the disk, if that is mounted."""
    relevant = {"settings", "statefolder", *(each.name.casefold() for each in PROPERTIES)}
    if trial.changed and not relevant & {*map(str.casefold, trial.changed)}:
        return []
    state = trial.path_on_disk(str(values["StateFolder"]))
    record, wanted = membership.load(state) if state else None, settings_of(values)
    if record is None or not record.joined:
        return list(membership.overriding_settings(values, "*")) if wanted.domain else []
    if not wanted.domain:
        return [
            f"Domain is not set, but the server is joined as {record.host_name}: set it to {record.domain}, or run "
            "'cluster file-server leave'"
        ]
    return [*membership.conflicts(record, wanted), *membership.overriding_settings(values, record.workgroup)]


def member_of(resource: Resource, state: Path, directory: Path) -> Member | None:
    """Return the membership of a server that is starting, or None if it runs standalone. Raises ClusterError."""
    wanted = settings_of(values_of(resource))
    record = membership.load(state)
    if record is None or not record.joined:
        if wanted.domain:
            join = shlex.join(["cluster", "file-server", "join", resource.name, "--user", "Administrator"])
            resource.raise_warning(
                "membership",
                f"the server has not joined {wanted.domain} with the StateFolder {state}, so only local accounts can "
                f"log in: run {join}, with --reuse-account if its computer account exists",
            )
        return None
    if not wanted.domain:
        text = f"the server runs standalone although it is joined as {record.host_name}: set Domain={record.domain}"
        resource.raise_warning("membership", f"{text}, or run 'cluster file-server leave'")
        return None
    if lacking := missing_packages():
        raise ClusterError("not-ready", lacking[0])
    if conflicts := list(membership.conflicts(record, wanted)):
        resource.raise_warning("membership", f"{conflicts[0]}. The server keeps the settings of its join")
    elif wanted.mapping != record.mapping:
        record = replace(record, mapping=wanted.mapping)
        with contextlib.suppress(ClusterError):  # The disk may be full.
            record.save(state)
    return Member(resource, record, state, Tools(directory), wanted.controllers)


class Member:
    """A joined server on this node."""

    def __init__(
        self, resource: Resource, record: Membership, state: Path, tools: Tools, controllers: Sequence[str]
    ) -> None:
        self._resource, self._state, self._controllers = resource, state, controllers
        self.record, self.tools = record, tools
        self.smb_lines = record.smb_lines(controllers)
        self._smbd: Process | None = None
        self._supervisor: Process | None = None
        self._silent_since_s: float | None = None

    def start_smbd(self, argv: Sequence[str], environment: Mapping[str, str]) -> Process:
        """Start smbd in the server's namespace. It starts before winbindd, so that it cannot wait for the domain."""
        self.tools.prepare(self.record, self._controllers)
        try:
            self.record.write_krb5_conf(self._state, self._controllers)
        except ClusterError as error:
            self._resource.log_warning(error.message)
        environment = {**self.tools.environment, **environment}
        self._smbd = self._resource.start_process(self.tools.command(*argv), environment=environment)
        return self._smbd

    def start_winbindd(self) -> None:
        """Start the supervisor, and give winbindd a moment to listen."""
        require_visible(self.tools, self._state)
        self._start_supervisor()
        try:
            self._resource.wait_until(self._winbindd_listens, limit_ms=WINBIND_WAIT_MS, every_ms=20)
        except ClusterError as error:
            if error.code != "not-in-time":
                raise
            self._resource.log_warning("winbindd does not listen yet; the server goes online without it")

    def check(self) -> None:
        """Restart the supervisor if it has died, repair the namespaces, and report the supervisor's findings."""
        if self._supervisor is None or self._smbd is None:
            return
        if self._supervisor.ended is not None:
            self._resource.log_warning(f"winbindd is restarted, because {self._supervisor.describe_end()}")
            self.kill_winbindd()
            self._start_supervisor()
        elif self._winbindd_listens():  # Before that, the supervisor may not have entered its namespace.
            repair_namespaces(self._resource, self.tools, [self._smbd.pid, self._supervisor.pid])
        findings = read_findings(self.tools)
        for subject in supervisor.SUBJECTS:
            update_warning(self._resource, subject, findings.get(subject, ""))

    def smbd_responds(self, probe: Callable[[], bool]) -> bool:
        """Run the health check of smbd, which does not answer while it waits for winbindd and a dead controller.

        A timeout therefore counts only if it repeats after winbindd was found not to be waiting.
        """
        suspect = self.smbd_is_suspect
        try:
            responds = probe()
        except TimeoutError:
            if suspect:
                raise
            self._silent_since_s = time.monotonic()
            return True
        self._silent_since_s = None
        return responds

    @property
    def smbd_is_suspect(self) -> bool:
        """Whether smbd has failed to answer, and a later check has found that winbindd is not waiting."""
        with contextlib.suppress(OSError, ValueError):
            settled_s = float((self.tools.private / supervisor.SETTLED_AT).read_text())
            return self._silent_since_s is not None and settled_s > self._silent_since_s
        return False

    def kill_winbindd(self) -> None:
        """Kill the supervisor and winbindd. Samba changes the secrets and the ID mapping in transactions."""
        if self._supervisor is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._supervisor.pid, signal.SIGKILL)

    def _start_supervisor(self) -> None:
        argv = [sys.executable, "-m", supervisor.__name__, str(self.tools.directory), str(self._state)]
        self._supervisor = self._resource.start_process(
            self.tools.command(*argv, *self._controllers), environment=self.tools.environment, essential=False
        )

    def _winbindd_listens(self) -> bool:
        with (
            contextlib.suppress(OSError),
            short_path(self.tools.private / "winbindd", "pipe") as path,
            socket.socket(socket.AF_UNIX) as connection,
        ):
            connection.setblocking(False)
            connection.connect(path)
            return True
        return False


def repair_namespaces(resource: Resource, tools: Tools, pids: Sequence[int]) -> None:
    """Restore the processes' view of the server's winbindd, which they lose when the node replaces certain files."""
    problem = ""
    if damaged := [str(pid) for pid in pids if not namespace.is_intact(str(tools.private), pid)]:
        try:
            argv = namespace.command(tools.private, "repair", *damaged)
            problem = resource.run(argv, limit_ms=REPAIR_TIMEOUT_MS).output.strip()
        except ClusterError as error:
            problem = error.message
    update_warning(resource, "namespace", problem and f"{problem}: restart the resource")


def read_findings(tools: Tools) -> dict[str, str]:
    """Return the supervisor's last finding on each subject that it has checked. An empty one means that all is well."""
    return read_record(tools.private / supervisor.FINDINGS)


def require_visible(tools: Tools, path: Path) -> None:
    """Raise ClusterError if a joined server's smbd would not see the same directory as the node at this path."""
    if not tools.private.exists():
        return
    try:
        root = f"/proc/{int((tools.directory / SMBD_PID).read_text())}/root"
        own, _ = path.stat(), os.stat(root)  # unguarded: a link of /proc
    except OSError, ValueError:
        return  # Other checks report a missing directory or server.
    with contextlib.suppress(OSError):
        # unguarded: a link of /proc, and only identities are compared
        if os.path.samestat(own, os.stat(f"{root}{path.resolve()}")):
            return
    raise ClusterError(
        "not-ready",
        f"the joined server cannot see {path}, because a mount above it is private: run 'mount --make-rshared /' on "
        "this node, and restart the File Server",
    )
