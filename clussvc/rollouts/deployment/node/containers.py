"""Pulls the image of a resource, and runs a command in a fresh container of it."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Mapping, Sequence
from typing import Final, cast

from clussvc.model.user_input.program_hooks import IMAGE
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.plugin.sdk.property_bag import PropertyBag
from clussvc.plugin.sdk.provider import ProviderHandle, providers_in
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.container.container import PODMAN, Container
from clussvc.rollouts.deployment.node import registries
from clussvc.rollouts.deployment.node.output import HookOutput, Output
from clussvc.rollouts.deployment.node.records import MARKER
from clussvc.rollouts.deployment.node.supervisor import Supervisor
from clussvc.system.process.launch import Launch
from clussvc.system.process.run_as import RunAs

PODMAN_TIMEOUT_S: Final = 60


class _CommandResource:
    """The part of ``Resource`` that describing a container needs. Its own id gives the container another name."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._spec = supervisor.job.spec
        self.id = f"command-{supervisor.record.directory.name}-{self._spec.node_name}"
        self.name = self._spec.name
        self.run_folder = supervisor.record.private
        self.properties = PropertyBag(self._spec.private, lambda name, value: None)

    def providers(self, type_name: str) -> tuple[ProviderHandle, ...]:
        return providers_in(self._spec, type_name)

    def run(self, argv: Sequence[str], environment: Mapping[str, str] | None = None) -> FinishedCommand:
        variables = {**os.environ, **(environment or {})}
        done = subprocess.run(argv, env=variables, capture_output=True, timeout=PODMAN_TIMEOUT_S, check=False)
        return FinishedCommand(
            status=done.returncode, output=(done.stderr + done.stdout).decode(errors="replace").strip()
        )


def has_image(supervisor: Supervisor) -> bool:
    """Return whether this node has the image."""
    image = str(supervisor.job.spec.private[IMAGE])
    return _CommandResource(supervisor).run([*PODMAN, "image", "exists", "--", image]).status == 0


def pull(supervisor: Supervisor, output: HookOutput) -> None:
    """Pull a missing image. A present one stays, since the running revision may have the same tag."""
    if not has_image(supervisor):
        registries.pull(supervisor, str(supervisor.job.spec.private[IMAGE]), output)


def run(supervisor: Supervisor, argv: Sequence[str], output: Output, *, prepares: bool) -> None:
    """Run the command in place of CommandLine. A preparation does without the volumes on absent disks."""
    container = Container(cast("Resource", _CommandResource(supervisor)))
    options = container.command_options(supervisor.job.absent_paths, needs_disks=not prepares)
    line = [*PODMAN, "run", "--rm", f"--env={MARKER}", *options, "--", container.text(IMAGE), *argv]
    try:
        supervisor.run(Launch(argv=line, directory="/", environment={}), RunAs(), output)
    finally:
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            container.remove_with_volumes()
