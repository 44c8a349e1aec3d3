"""Starts a command with a program's user, directory, environment, files and limits.

The functions take the property values separately from the resource, so a caller may pass those of another revision.
"""

from __future__ import annotations

import os
import shlex
import shutil
from collections.abc import Iterator, Sequence
from typing import Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.user_input.config_files import files_in
from clussvc.model.user_input.program_values import USER_DIRECTORY, is_in_user_directory
from clussvc.plugin.types.base import Finished, Process, Resource
from clussvc.plugin.types.needs import forbidden, is_examined, is_future_user, missing
from clussvc.resources.types.application import settings
from clussvc.resources.types.application.file_writer import write_files
from clussvc.resources.types.application.interpreters import script_of
from clussvc.resources.types.application.settings import Values, in_directory, text_of
from clussvc.resources.types.application.user_directory import unwritable_directory
from clussvc.system.process.run_as import owner_ids

DEFAULT_ENVIRONMENT: Final = {"PYTHONUNBUFFERED": "1"}
"""Python buffers output that does not go to a terminal, so ``print`` would not reach the resource's log."""


def command_of(values: Values, name: str = "CommandLine") -> list[str]:
    """Split the command in a property into words. Raises ClusterError(``bad-property``), also if it is empty."""
    line = text_of(values, name)
    try:
        argv = shlex.split(line)
    except ValueError as error:
        raise ClusterError("bad-property", f"{name} {line!r} cannot be split into words: {error}") from error
    if not argv:
        remedy = f'set it with cluster resource set NAME {name}="program …"'
        raise ClusterError("bad-property", f"{name} is not set: {remedy}")
    return argv


def prepare(resource: Resource, values: Values, argv: Sequence[str], *, is_online: bool = False) -> None:
    """Write the configuration files, and apply the resource's limits to the processes that it starts from now on."""
    require_release(values, argv)
    write_files(resource, values, is_online=is_online)
    settings.limit_resources(resource)
    settings.warn_if_exposed(resource, argv)


def start(resource: Resource, values: Values, argv: Sequence[str], *, essential: bool = True) -> Process:
    """Start a command, whose output goes to the resource's log. The exit of an essential one fails the resource."""
    return resource.start_process(
        [locate(values, argv[0]), *argv[1:]],
        essential=essential,
        privileged_ports=values.get(settings.PRIVILEGED_PORTS) == 1,
        host_name=_host_name(resource, values),
        **run_options(values),
    )


def run(resource: Resource, values: Values, argv: Sequence[str], *, limit_ms: int) -> Finished:
    """Run a command until it exits, and return its status and output."""
    located = [locate(values, argv[0]), *argv[1:]]
    return resource.run(located, limit_ms=limit_ms, host_name=_host_name(resource, values), **run_options(values))


def run_options(values: Values) -> dict[str, Any]:
    """Return the directory, environment, account and per-process limits, as arguments of ``Resource.run``."""
    user, group = settings.account_of(values)
    return {
        "folder": text_of(values, "CurrentDirectory") or "/",
        "environment": DEFAULT_ENVIRONMENT | settings.environment_of(values),
        "user": user,
        "group": group,
        "limits": {"nofile": values["OpenFilesLimit"]} if "OpenFilesLimit" in values else {},
    }


def node_problems(values: Values, commands: Sequence[Sequence[str]]) -> list[str]:
    """Check that this node has the commands' programs, scripts, directory and accounts, and can enforce the limits."""
    programs = [argv[0] for argv in commands]
    accounts = [settings.account_of(values), *((file.owner, file.group) for _, file in files_in(values))]
    users, groups = ({name for name in names if name and not name.isdecimal()} for names in zip(*accounts, strict=True))
    written = {in_directory(values, file.path) for _, file in files_in(values)}
    located = [path for path in dict.fromkeys(locate(values, name) for name in programs) if path not in written]
    directory = in_directory(values, "")
    directories = [] if any(path.startswith(f"{directory}/") for path in written) else [directory]
    search_path = settings.environment_of(values).get("PATH")
    scripts = {script_of(argv, directory, search_path) for argv in commands} - {"", *written}
    lacking = missing(programs=located, files=sorted(scripts), directories=directories, users=users, groups=groups)
    return [
        *(lacking or forbidden(*settings.account_of(values), [*directories, *located])),
        *(() if lacking else _unwritable_files(values, sorted(written))),
        *settings.unenforceable_limits(values),
    ]


def _unwritable_files(values: Values, paths: Sequence[str]) -> Iterator[str]:
    user, group = settings.account_of(values)
    if is_future_user(user) or is_future_user(group):
        return  # The start reports a directory to which the new user cannot write.
    for path in paths:
        if not is_in_user_directory(values, path) or not is_examined(path):
            continue
        directory = unwritable_directory(path, owner_ids(user, group)[0])
        if directory:
            yield (
                f"the file {path} is below {USER_DIRECTORY}, but the user {user or 'root'} cannot write to "
                f"{directory}. Choose a directory of that user"
            )


def _host_name(resource: Resource, values: Values) -> str:
    return str(resource.provider("Network Name").Name) if values.get("UseNetworkName") == 1 else ""


def require_release(values: Values, argv: Sequence[str]) -> None:
    """Raise ClusterError if CurrentDirectory is missing, and with it the program or its script.

    Writing the configuration files would create a directory where the link to a release belongs.
    """
    directory = in_directory(values, "")
    written = {in_directory(values, file.path) for _, file in files_in(values)}
    if not written or os.path.lexists(directory):  # unguarded: nothing is opened
        return
    search_path = settings.environment_of(values).get("PATH")
    needed = {script_of(argv, directory, search_path)}
    if not shutil.which(locate(values, argv[0]), path=search_path):
        needed.add(in_directory(values, argv[0]))
    if any(path.startswith(f"{directory}/") for path in needed - written):
        problem = f"there is no directory {directory!r}"
        raise ClusterError("folder-not-found", f"{problem}. Install the program there, or correct CurrentDirectory")


def locate(values: Values, program: str) -> str:
    """Resolve a relative program against CurrentDirectory. A bare name is first searched in the program's PATH."""
    if program.startswith("/"):
        return program
    local, search_path = in_directory(values, program), settings.environment_of(values).get("PATH")
    if "/" in program:
        return local
    if installed := shutil.which(program, path=search_path):
        return installed if search_path else program
    return local if os.path.isfile(local) else program  # unguarded: the user executes it
