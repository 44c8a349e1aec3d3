"""Jobs: functions that an administrator's command runs on a node, as root and in a process of their own.

A job continues if the command is interrupted or the service restarts. It can be killed at any point by a crash of the
machine, so it must be safe to run again. Its name is ``MODULE.FUNCTION`` within this package.
"""

from __future__ import annotations

import importlib
import os
import pwd
import re
import subprocess
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, TypeVar

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.sdk.finished_command import FinishedCommand
from clussvc.resources.types.postgresql.server import data_directory
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout

OUTPUT_LINES_MAX: Final = 100_000
_Function = TypeVar("_Function", bound=Callable[..., Any])
_JOBS: Final[dict[str, tuple[Callable[..., Any], bool]]] = {}


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """The first argument of a job. The others are keywords from the command, and the result must suit JSON."""

    node: str
    values: Mapping[str, PropertyValue]
    """The private properties of the replica, with defaults and secrets."""
    other_values: Mapping[str, PropertyValue]
    """The same for a second database, if the command has named one."""
    progress: Callable[[str], None]
    """Shows a short text in the progress line of the command."""

    @property
    def layout(self) -> ReplicaLayout:
        """The replica's files on this node."""
        return ReplicaLayout.of(self.values)

    @property
    def programs(self) -> Path:
        """The directory of the PostgreSQL programs for the present data."""
        version = data_directory.version_of(self.layout.data)
        return data_directory.find_programs(str(self.values["ProgramFolder"]), version)

    def run(
        self,
        argv: Sequence[str | Path],
        *,
        directory: str | Path = "/",
        environment: Mapping[str, str] | None = None,
        on_line: Callable[[str], None] | None = None,
    ) -> FinishedCommand:
        """Run a program as the server's user, until it closes its output and exits."""
        lines: deque[str] = deque(maxlen=OUTPUT_LINES_MAX)
        try:
            account = pwd.getpwnam(str(self.values["User"]))
        except KeyError:
            raise ClusterError("user-not-found", f"there is no user {self.values['User']}. Create it") from None
        variables = {"PATH": os.environ.get("PATH", os.defpath), "HOME": account.pw_dir, "LC_ALL": "C"}
        try:
            process = subprocess.Popen(
                argv,
                cwd=directory,
                env={**variables, **(environment or {})},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                errors="replace",
                user=account.pw_uid,
                group=account.pw_gid,
                extra_groups=os.getgrouplist(account.pw_name, account.pw_gid),
            )
        except FileNotFoundError as error:
            raise ClusterError("program-not-found", f"{error.filename} does not exist. Install it") from error
        with process:
            for line in process.stdout or ():
                lines.append(line)
                if on_line is not None:
                    on_line(line.rstrip())
        return FinishedCommand(status=process.returncode, output="".join(lines).strip())


def job(*, exclusive: bool) -> Callable[[_Function], _Function]:
    """Declare a job. A database has at most one ``exclusive`` job on a node at a time, and others are refused."""

    def declare(function: _Function) -> _Function:
        _JOBS[f"{function.__module__.rpartition('.')[2]}.{function.__name__}"] = function, exclusive
        return function

    return declare


def find_job(name: str) -> tuple[Callable[..., Any], bool]:
    """Return the function of a job, and whether it is exclusive. Raises ClusterError(``not-supported``)."""
    module = name.partition(".")[0]
    if re.fullmatch(r"[a-z][a-z_]*", module) and Path(__file__).with_name(f"{module}.py").exists():
        importlib.import_module(f"{__package__}.{module}")
    if name not in _JOBS:
        raise ClusterError("not-supported", f"this release has no job {name[:100]!r}. Upgrade clussvc on all nodes")
    return _JOBS[name]
