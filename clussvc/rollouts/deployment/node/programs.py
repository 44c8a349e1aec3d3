"""Runs a command as the program of a resource would run on the node itself."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from clussvc.plugin.sdk.provider import provider_in
from clussvc.resources.types.application import program, settings
from clussvc.resources.types.application.file_writer import DeclaredFile, declared_files
from clussvc.rollouts.deployment.node.output import Output
from clussvc.rollouts.deployment.node.private_files import private_files
from clussvc.rollouts.deployment.node.supervisor import Supervisor
from clussvc.system.process.launch import Launch
from clussvc.system.process.run_as import RunAs


def run(supervisor: Supervisor, argv: Sequence[str], output: Output, *, prepares: bool) -> None:
    """Run the command. A preparation starts in the nearest existing parent of a missing CurrentDirectory."""
    spec = supervisor.job.spec
    values = spec.private
    options = program.run_options(values)
    directory = settings.in_directory(values, "")
    run_as = RunAs(
        user=options["user"],
        group=options["group"],
        limits=options["limits"],
        host_name=str(provider_in(spec, "Network Name").Name) if values.get("UseNetworkName") == 1 else "",
        privileged_ports=values.get(settings.PRIVILEGED_PORTS) == 1,
    )
    if not prepares:
        program.require_release(values, program.command_of(values))

    def is_wanted(path: str) -> bool:
        return not prepares or not _is_in_the_way(Path(path), directory, argv)

    def is_kept(file: DeclaredFile) -> bool:
        # A migration may add the keys with which it has encrypted the data.
        return not prepares and (supervisor.job.purpose == "run" or file.create_only)

    node_run = supervisor.record.directory.parents[1]
    for file in filter(is_kept, declared_files(values)):
        file.remember(node_run, spec.resource)
    with private_files(values, node_run, supervisor.record.private, is_wanted, is_kept):
        command = Launch(
            argv=[program.locate(values, argv[0]), *argv[1:]],
            directory=str(_nearest_existing(Path(directory))) if prepares else directory,
            environment={**options["environment"], "CLUSSVC_DIRECTORY": directory},
        )
        supervisor.run(command, run_as, output)


def release_paths(values: settings.Values) -> list[str]:
    """Return the paths whose loss shows that a prepared release was removed."""
    executable = program.locate(values, program.command_of(values)[0])
    return [path for path in (settings.in_directory(values, ""), executable) if path.startswith("/")]


def _is_in_the_way(file: Path, directory: str, argv: Sequence[str]) -> bool:
    """Return whether a configuration file is where the preparation may unpack the release."""
    existing = _nearest_existing(file.parent)
    if directory != "/" and file.is_relative_to(directory):
        return not (existing.is_relative_to(directory) and file.name in " ".join(argv))
    return existing != file.parent and existing.stat().st_uid != os.geteuid()


def _nearest_existing(directory: Path) -> Path:
    return next(path for path in (directory, *directory.parents) if path.is_dir())
