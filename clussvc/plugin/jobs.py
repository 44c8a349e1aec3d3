"""Jobs: functions of a package that run on a node, as root and in a process of their own.

A job continues if the command is interrupted or the service restarts. It can be killed at any point by a crash of the
machine, so it must be safe to run again. Its name is ``FUNCTION`` in the package's module ``jobs``, or
``MODULE.FUNCTION`` if that is a package.
"""

from __future__ import annotations

import builtins
import importlib
import os
import pwd
import re
import subprocess
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Final, NamedTuple, Self

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.system.process.launch import Launch

__all__ = ["ClusterError", "Job", "job"]

OUTPUT_LINES_MAX: Final = 100_000


@dataclass(frozen=True, kw_only=True)
class Job:
    """The first argument of a job. The others are keywords from the caller, and the result must suit JSON."""

    values: Mapping[str, PropertyValue]
    """The private properties of the resource on this node, with defaults and secrets."""
    progress: Callable[[str], None]
    """Shows a short text in the progress line of the command."""
    node: str = ""
    resource: str = ""
    type: str = ""
    mount_point: str = ""
    """The mount point of the disk that the resource depends on; empty if there is none."""
    find_type: Callable[[str], builtins.type[Any]] | None = None
    """Returns the class of an installed resource type. Internal."""

    @classmethod
    def of(cls, request: Mapping[str, Any], progress: Callable[[str], None]) -> Self:
        """Take the fields from a request."""
        given = {field.name: _with_tuples(request[field.name]) for field in fields(cls) if field.name in request}
        return cls(progress=progress, **given)

    @property
    def subject(self) -> str:
        """What an exclusive job locks."""
        return self.resource.casefold()

    @property
    def user(self) -> str:
        """The default user of :meth:`run`; empty for that of the service."""
        return ""

    def run(
        self,
        argv: Sequence[str | Path],
        *,
        user: str = "",
        directory: str | Path = "/",
        environment: Mapping[str, str] | None = None,
        on_line: Callable[[str], None] | None = None,
    ) -> FinishedCommand:
        """Run a program until it closes its output and exits. The result has ``status`` and ``output``."""
        lines: deque[str] = deque(maxlen=OUTPUT_LINES_MAX)
        user = user or self.user
        try:
            account = pwd.getpwnam(user) if user else pwd.getpwuid(os.geteuid())
        except KeyError:
            raise ClusterError("user-not-found", f"there is no user {user}. Create it") from None
        variables = {"PATH": os.environ.get("PATH", os.defpath), "HOME": account.pw_dir, "LC_ALL": "C"}
        variables |= environment or {}
        launch = Launch(argv=list(map(str, argv)), directory=os.fspath(directory), environment=variables)
        try:
            launch = launch.for_another_user() if user else launch
            # unguarded: another user enters the directory itself, unless only root controls the path
            process = subprocess.Popen(
                launch.argv,
                cwd=launch.directory,
                env=launch.environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                errors="replace",
                user=account.pw_uid if user else None,
                group=account.pw_gid if user else None,
                extra_groups=os.getgrouplist(user, account.pw_gid) if user else None,
            )
        except FileNotFoundError as error:
            raise ClusterError("program-not-found", f"{error.filename} does not exist. Install it") from error
        with process:
            for line in process.stdout or ():
                lines.append(line)
                if on_line is not None:
                    on_line(line.rstrip())
        return FinishedCommand(status=process.returncode, output="".join(lines).strip())


def _with_tuples(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _with_tuples(item) for name, item in value.items()}
    return tuple(map(_with_tuples, value)) if isinstance(value, list) else value


class DeclaredJob(NamedTuple):
    """A function with the arguments of :func:`job`."""

    function: Callable[..., Any]
    exclusive: bool
    limit_s: int
    context: type[Job]


_JOBS: Final[dict[str, DeclaredJob]] = {}


def job[Function: Callable[..., Any]](
    *, exclusive: bool = False, limit_s: int = 600, context: type[Job] = Job, name: str = ""
) -> Callable[[Function], Function]:
    """Declare a job. A resource has at most one ``exclusive`` job on a node at a time, and others are refused.

    The job is killed after ``limit_s``, unless that is 0. ``context`` is the class of its first argument.
    """

    def declare(function: Function) -> Function:
        _JOBS[f"{function.__module__}.{name or function.__name__}"] = DeclaredJob(function, exclusive, limit_s, context)
        return function

    return declare


def find_job(package: str, name: str) -> DeclaredJob:
    """Return a job of a package. Raises ClusterError(``not-supported``), or what the import of its module raises."""
    path = f"{package}.jobs.{name}"
    module = path.rpartition(".")[0]
    if re.fullmatch(r"([a-z]\w*\.)?[a-z]\w*", name):
        try:
            importlib.import_module(module)
        except ModuleNotFoundError as error:
            if error.name not in (module, f"{package}.jobs"):
                raise
    if path not in _JOBS:
        raise ClusterError("not-supported", f"{package} has no job {name[:100]!r} here. Upgrade it on all nodes")
    return _JOBS[path]
