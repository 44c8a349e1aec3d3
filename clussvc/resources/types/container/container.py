"""Container resource type: runs an image with podman. Only the data in its volumes persists.

The container is created anew at each online. podman is told not to manage control groups, so the container's processes
belong to the resource and are killed like any others. Two mounts then remain. They are unmounted without podman,
because a node that has lost its lease has no time to run it.

The container shares the network of its node, and finds the address of its group in CLUSSVC_ADDRESS.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path, PurePath
from resource import getrlimit
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.conditions import Condition
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.user_input.programs import LIVENESS_CHECK, READINESS_CHECK, RELOAD_SIGNAL, SECRET_ENVIRONMENT
from clussvc.plugin import masking
from clussvc.plugin.sdk.paths import private_run_directory
from clussvc.plugin.sdk.server import ServerType, Values, check_single_line, items
from clussvc.plugin.types.base import Finished, Resource
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.application import settings
from clussvc.resources.types.application.checks import ProgramChecks
from clussvc.resources.types.application.hook_properties import HOOK_PROPERTIES
from clussvc.resources.types.application.preparation import await_preparations, forget_pulls
from clussvc.resources.types.container import files as container_files
from clussvc.resources.types.container import options as container_options
from clussvc.resources.types.container import selinux
from clussvc.resources.types.container import volumes as container_volumes
from clussvc.resources.types.container.volumes import Volume
from clussvc.state.hooks.results import HostNeeds, OpenPort, Verdict
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.run_as import LIMITS
from clussvc.system.process.written_files import ProgramFiles
from clussvc.system.storage.mounts import mounts
from clussvc.system.storage.unmounting import unmount

PODMAN: Final = ("podman", "--cgroup-manager=cgroupfs", "--log-level=error")
FORCED_OPTIONS: Final = (
    "--cgroups=disabled",
    "--network=host",
    "--restart=no",
    "--no-healthcheck",
    "--sdnotify=ignore",
)
RUNTIME: Final = "crun"
"""podman refuses --cgroups=disabled with runc, which is the default of some distributions."""
EXIT_CONDITIONS: Final = {os.EX_TEMPFAIL: Condition.BUSY, os.EX_NOPERM: Condition.LOCKED_OUT}
"""The exit statuses of HealthCommand that are not failures."""
PROCESS_TAGS: Final = ("CLUSSVC_RESOURCE", "CLUSSVC_RUN", "CLUSSVC_NODE", "CLUSSVC_INSTANCE")
LIMIT_MAX: Final = {"nofile": 1 << 20, "nproc": 1 << 15}
QUERY_TIMEOUT_S: Final = 8.0


class Container(ServerType):
    """A podman container that moves with its group."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Container",
        description="A podman container on its node's network, with volumes on the group's disk.",
        private=(
            PropertyInfo(
                name="Image",
                kind="S",
                required=True,
                doc="The image. Only 'cluster deploy' pulls it, on the possible owners that lack it.",
            ),
            PropertyInfo(
                name="CommandLine", kind="S", default="", doc="Replaces the image's default command.", syntax="command"
            ),
            PropertyInfo(
                name="Volumes",
                kind="M",
                default=(),
                doc="Each DIRECTORY:TARGET[:ro]. A relative directory is on the disk on which the resource depends.",
                syntax="text",
                item_start="[^:]+:",
                comma_after=":.*:",
            ),
            PropertyInfo(name="Environment", kind="M", default=(), secret=True, doc="Each NAME=VALUE."),
            PropertyInfo(
                name="Port",
                kind="D",
                default=0,
                maximum=65_535,
                doc="The port on which the container must listen; 0: none.",
            ),
            PropertyInfo(
                name="HealthCommand",
                kind="S",
                default="",
                doc="A command that is run in the container and must succeed.",
                syntax="command",
            ),
            PropertyInfo(
                name="StopTimeout",
                kind="D",
                default=10,
                maximum=3_600,
                doc="Seconds before the container is killed.",
                unit="s",
            ),
            PropertyInfo(
                name="Options", kind="S", default="", doc="Further options of podman create.", syntax="command"
            ),
            *settings.SHARED_PROPERTIES,
            *HOOK_PROPERTIES,
        ),
        claims=(ExclusiveClaim(kind="port", properties=("Port",)),),
        version=6,
    )
    processes_only = True
    programs: ClassVar[Mapping[str, str]] = {"podman": "podman"}

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._checks = ProgramChecks(resource, self._run_check)
        self._files: container_files.MountedFiles | None = None

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check the syntax, and that no option conflicts with the cluster."""
        problems = check_single_line(values, "Image")
        for name in ("CommandLine", "HealthCommand", "Options"):
            try:
                shlex.split(str(values[name]))
            except ValueError as error:
                problems.append(f"{name} cannot be split into words: {error}")
        problems += container_options.conflicting(str(values["Options"]))
        problems += [
            f"Volumes: {each!r} must be DIRECTORY:/TARGET" for each in items(values, "Volumes") if ":/" not in each
        ]
        if not all(re.fullmatch(r"\w+=.*", each) for each in items(values, "Environment")):
            problems.append("Environment must each be NAME=VALUE, on one line")
        if any("\n" in item for item in items(values, SECRET_ENVIRONMENT)):
            problems.append(f"{SECRET_ENVIRONMENT} must each be on one line; use SecretConfigFiles for a longer text")
        if values.get("Group") and not values.get("User"):
            problems.append("Group needs User too")
        return problems + (list(settings.problems_in(values)) or list(container_files.problems_in(values)))

    @classmethod
    def check_change(cls, change: Change) -> Iterator[Verdict]:
        """Refuse options that have no effect, and dropping the options that confine the container."""
        options = change.new.text("Options")
        with contextlib.suppress(ValueError):  # ``check`` reports a quotation mark that is not closed.
            for problem in container_options.ineffective(options):
                yield Verdict.refusal("Options", problem)
        confining = container_options.confining(str(change.old_stored.get("Options", "")))
        if confining and not options:
            reason = f"without {', '.join(confining)}, the container would have more privileges"
            yield Verdict.refusal("Options", f"{reason}; to allow that, give other options, such as --privileged=false")

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the published port."""
        return HostNeeds(ports=(OpenPort(resource.number("Port")),))

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that podman is installed and has the image, and that the node has the volumes with absolute paths."""
        sources = [volume.partition(":")[0] for volume in items(values, "Volumes")]
        problems = [*super().ready(values), *missing(files=sources), *settings.unenforceable_limits(values)]
        if not shutil.which(PODMAN[0]):
            return problems
        argv = [*PODMAN, "image", "exists", "--", str(values["Image"])]
        raise_if_aborted()
        done = subprocess.run(argv, capture_output=True, timeout=QUERY_TIMEOUT_S, check=False)
        if done.returncode:
            problems.append(done.stderr.decode(errors="replace").strip() or _no_image_message(values))
        return problems

    @classmethod
    def _missing_prerequisites(cls, values: Values, address: str) -> list[str]:
        problems = super()._missing_prerequisites(values, address)
        if "--runtime" not in str(values["Options"]) and not shutil.which(RUNTIME):
            problems.append(f"there is no container runtime {RUNTIME}: install the package {RUNTIME}")
        return problems

    @classmethod
    def fingerprint(cls, values: Values) -> str:
        """Return the id of the image, because one tag can name a different image on each node."""
        return _inspect_image(values, "{{.Id}}")

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Report, in validation, the image's volumes whose data cannot move with the group because it has no disk."""
        if trial.changed or trial.providers("Physical Disk"):
            return ()
        covered = [os.path.normpath(each.split(":")[1]) for each in items(values, "Volumes")]
        options = str(values["Options"])
        declared = json.loads(_inspect_image(values, "{{json .Config.Volumes}}") or "null") or ()
        return [
            _uncovered_volume_message(path)
            for path in map(
                os.path.normpath, () if re.search(r"--image-volume[= ](ignore|tmpfs)", options) else declared
            )
            if path not in options and not any(PurePath(path).is_relative_to(each) for each in covered)
        ]

    def find_running(self) -> str | Activity:
        """Report an unmanaged container with the same image. It counts as the same service if it shares a writable
        volume.
        """
        image = _inspect_image(self.values, "{{.Id}}")
        running = self._podman("ps", "--quiet", "--no-trunc").split() if image else ()
        found = json.loads(self._podman("container", "inspect", *running)) if running else ()
        similar = [each for each in found if each["Image"] == image and not each["Name"].startswith("clussvc-")]
        ours = {each.source.resolve() for each in self._volumes() if each.is_writable and not each.source.redirection()}
        for container in similar:
            sources = [GuardedPath(each["Source"]) for each in container["Mounts"]]
            if shared := ours & {source.resolve() for source in sources if not source.redirection()}:
                return f"the container {container['Name']} runs the same image on {min(shared)}"
        texts = (f"the container {each['Name']} runs the same image" for each in similar)
        return next((Activity(text=text, evidence=Evidence.SIMILAR) for text in texts), "")

    def online(self) -> None:
        """Start the container, and wait until its checks pass."""
        if self.resource.preparations and self._lacks_image():
            forget_pulls(self.resource, self.text("Image"))
        await_preparations(self.resource)
        super().online()
        self._checks.start(self.values)

    def start(self) -> None:
        """Create the container and start it in separate steps, so that the undo record precedes each mount."""
        if ineffective := container_options.ineffective(self.text("Options")):
            self.resource.raise_warning("options", f"Options: {'; '.join(ineffective)}")
        volumes = self._volumes()
        self._empty: list[Path] = []
        self._created: set[Path] = set()
        for volume in volumes:
            if problem := selinux.label_problem(volume.source, volume.flags, self.text("Options")):
                self.resource.raise_warning(f"label {volume.target}", problem)
        self._create(volumes)
        if more := self._relocate_anonymous_volumes(volumes):
            self._podman("rm", "--force", "--volumes", self._id)
            self._create([*volumes, *more])
        layer = self._inspect('{{index .GraphDriver.Data "UpperDir"}}').removesuffix("diff")
        self.resource.remember({"marks": [self._id, *([layer] if layer.startswith("/") else [])]})
        settings.limit_resources(self.resource)
        self._attached = self.resource.start_process([*PODMAN, "start", "--attach", self._id])

    def start_proves_readiness(self) -> bool:
        """Return whether the start has waited for a check or a port."""
        has_check = any(self.text(name) for name in (READINESS_CHECK, LIVENESS_CHECK, "HealthCommand"))
        return has_check or bool(self.number("Port"))

    def program_files(self) -> ProgramFiles:
        """Return the writable volumes that are directories of the node."""
        local = (volume for volume in self._volumes() if volume.is_writable and not volume.on_disk)
        return ProgramFiles(directories=[str(volume.source) for volume in local])

    def reload_program(self) -> None:
        """Write the files and send the reload signal."""
        if self._files is not None:
            self._files.update(self.values)
        if number := settings.signal_of(self.values, RELOAD_SIGNAL):
            self._podman("kill", f"--signal={number.value}", self._id)

    def command_options(self, absent: Sequence[str], *, needs_disks: bool) -> list[str]:
        """Return the options for the container of a hook or one-off command. ``absent`` are unmounted disks."""
        volumes = []
        for volume in self._volumes():
            if not any(volume.source.is_relative_to(point) for point in absent):
                volumes.append(volume)
            elif needs_disks:
                raise ClusterError("not-ready", f"the volume {volume.source} is on a disk that this node does not have")
        for volume in volumes:
            container_volumes.require_safe(volume.source, volumes)
        self._created = {volume.source for volume in volumes if not volume.exists}
        self._empty = container_volumes.create_missing(volumes, self.text("Image"), self._podman, self.run_checked)
        return [*self._options(volumes)]

    def remove_with_volumes(self) -> None:
        """Remove the container of a command, and its anonymous volumes."""
        self._remove("--volumes")

    def _remove(self, *options: str) -> None:
        argv = [*PODMAN, "rm", "--force", "--time=0", "--ignore", *options, self._name]
        if self.resource.run(argv).status:
            # After its processes were killed, podman 5.4 fails once, and may only mark the container as exited.
            self.resource.run(argv)

    def _lacks_image(self) -> bool:
        return self.resource.run([*PODMAN, "image", "exists", "--", self.text("Image")]).status == 1

    def _run_check(self, argv: Sequence[str], limit_ms: int) -> Finished:
        return self.resource.run([*PODMAN, "exec", self._id, *argv], limit_ms=limit_ms)

    def _volumes(self) -> list[Volume]:
        return container_volumes.configured(self.resource, items(self.values, "Volumes"))

    def _create(self, volumes: Sequence[Volume]) -> None:
        # Remove the old container first, because "create --replace" of podman 5.4 fails once after a kill.
        self._remove()
        for volume in volumes:
            container_volumes.require_safe(volume.source, volumes)
        self._created |= {each.source for each in volumes if not each.exists}
        try:
            self._empty += container_volumes.create_missing(volumes, self.text("Image"), self._podman, self.run_checked)
            argv = [*self._options(volumes), "--", self.text("Image"), *shlex.split(self.text("CommandLine"))]
            self._id = self._podman("create", *argv).split()[-1]
        except ClusterError as error:
            if "image not known" in error.message:
                raise ClusterError("not-ready", _no_image_message(self.values)) from error
            raise

    def _relocate_anonymous_volumes(self, volumes: Sequence[Volume]) -> list[Volume]:
        """Choose a directory on the disk for each volume that podman would keep on this node, and report it."""
        more, self._local_volumes = [], {}
        for target, name in container_volumes.anonymous(json.loads(self._inspect("{{json .Mounts}}")) or ()).items():
            volume = container_volumes.volume_on_disk(self.resource, target, volumes)
            if volume is None:
                self._local_volumes[target] = name
                self.resource.raise_warning(f"volume {target}", _uncovered_volume_message(target))
                continue
            more.append(volume)
            if container_volumes.IMAGE_VOLUMES in volume.source.parts:
                self.resource.raise_warning(
                    f"volume {target}",
                    f"Volumes does not cover the volume {target} of the image, so its data is kept in {volume.source}."
                    " To choose the directory, move the data while the resource is offline, and add it to Volumes",
                )
        return more

    @property
    def _name(self) -> str:
        return re.sub(r"[^a-zA-Z0-9.-]", "_", f"clussvc-{self.resource.id}")

    def _podman(self, *argv: str) -> str:
        return self.run_checked(*PODMAN, *argv)

    def _options(self, volumes: Sequence[Volume]) -> Iterator[str]:
        variables = private_run_directory(self.resource) / "environment"
        secret = settings.environment_of({**self.values, "Environment": ()})
        lines = [*items(self.values, "Environment"), *(f"{name}={value}" for name, value in secret.items())]
        write_atomically(variables, "\n".join(lines).encode(), mode=0o600)
        yield from ("--replace", f"--name={self._name}", "--pull=never", f"--env-file={variables}")
        for limit in ("nofile", "nproc"):  # podman's defaults may exceed this node's hard limits.
            declared = self.text("OpenFilesLimit") if limit == "nofile" else ""
            yield f"--ulimit={limit}={declared or min(getrlimit(LIMITS[limit])[1], LIMIT_MAX[limit])}"
        if account := ":".join(filter(None, settings.account_of(self.values))):
            yield f"--user={account}"
        if self.values.get(settings.PRIVILEGED_PORTS) == 1:
            yield "--cap-add=NET_BIND_SERVICE"
        if number := settings.signal_of(self.values, "StopSignal"):
            yield f"--stop-signal={number.value}"
        self._files = container_files.MountedFiles(variables.with_name("files"))
        yield from self._files.create(self.values)
        container_files.create_in_volumes(self.values, volumes)
        yield from (f"--env={each}" for each in (*PROCESS_TAGS, f"CLUSSVC_ADDRESS={self.address}"))
        yield from (f"--hostname={each.Name}" for each in self.resource.providers("Network Name")[:1])
        for each in volumes:  # Existing data is relabelled only on request, because other services may need its label.
            is_ours = each.source in self._created or container_volumes.IMAGE_VOLUMES in each.source.parts
            yield each.option(chown=each.source in self._empty, relabel=is_ours and selinux.is_enabled())
        if "max-size" not in self.text("Options"):
            yield "--log-opt=max-size=8mb"  # podman keeps a copy of the output, by default without a limit.
        if "--runtime" not in self.text("Options"):
            yield f"--runtime={RUNTIME}"
        yield from (*shlex.split(self.text("Options")), *FORCED_OPTIONS)

    def looks_alive(self) -> bool:
        """Check that the container listens on its Port. Raises the failure of the liveness check."""
        self._checks.require_alive()
        self.resource.report_memory_kills()
        if port := self.number("Port"):
            socket.create_connection((self.address, port), QUERY_TIMEOUT_S).close()
        return True

    def health_check(self) -> bool:
        """Check the port, and run HealthCommand or else query the container's state."""
        self.looks_alive()
        if health := shlex.split(self.text("HealthCommand")):
            done = self.resource.run([*PODMAN, "exec", self._id, *health], limit_ms=20_000)
            if done.status in EXIT_CONDITIONS:
                answer = f"HealthCommand: {masking.tail(done.output, 400)}"
                return self.resource.report_health(EXIT_CONDITIONS[done.status], answer)
            if done.status:
                output = masking.tail(done.output, 500)
                raise ClusterError("not-alive", f"HealthCommand exited with status {done.status}: {output}")
        return bool(health) or self._inspect("{{.State.Status}}") == "running"

    def offline(self) -> None:
        """Stop the container with StopSignal or the stop signal of its image, and remove it."""
        self._checks.stop()
        limit_s = self.number("StopTimeout")
        self.resource.start_process([*PODMAN, "stop", f"--time={limit_s}", self._id], essential=False)
        self.resource.wait_until(lambda: self._attached.ended is not None, limit_ms=1000 * (limit_s + 20), every_ms=20)
        if self._attached.ended == 128 + signal.SIGKILL:
            self.resource.report_kill(f"the container did not exit within its StopTimeout of {limit_s} s")
        self._podman("rm", "--force", self._id)
        self._remove_secrets()
        for target, name in self._local_volumes.items():
            directory = self._podman("volume", "inspect", "--format={{.Mountpoint}}", name)
            if any(GuardedPath(directory).iterdir()):
                self.resource.report_event(f"The data of the volume {target} stays on this node, in {directory}.")
            else:
                self._podman("volume", "rm", name)

    def terminate(self) -> None:
        """End the checks. The monitor kills the processes."""
        self._checks.stop()
        self._remove_secrets()
        super().terminate()

    def close(self) -> None:
        self._checks.close()

    def resume(self) -> None:
        self._checks.resume()

    def _remove_secrets(self) -> None:
        if self._files is not None:
            self._files.remove()
            (private_run_directory(self.resource) / "environment").unlink(missing_ok=True)

    @classmethod
    def cgroups_to_kill(cls, record: Mapping[str, Any]) -> Sequence[str] | None:
        """Return no cgroups: the container's mounts are on the node's own disk."""
        return ()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Unmount the container's root and shared memory. podman's record of it is removed at the next online."""
        for mount in reversed(mounts()):
            if any(mark in mount.point for mark in record["marks"]):
                # A busy mount is on the node's own disk, so it blocks no other node.
                with contextlib.suppress(OSError):
                    unmount(mount.point)

    def _inspect(self, what: str) -> str:
        return self.run_checked(*PODMAN, "container", "inspect", f"--format={what}", self._id)


def _inspect_image(values: Values, template: str) -> str:
    """Return a field of the image; empty if this node has no podman or no such image."""
    argv = [*PODMAN, "image", "inspect", f"--format={template}", "--", str(values["Image"])]
    raise_if_aborted()
    with contextlib.suppress(FileNotFoundError):
        done = subprocess.run(argv, capture_output=True, text=True, timeout=QUERY_TIMEOUT_S, check=False)
        return "" if done.returncode else done.stdout.strip()
    return ""


def _uncovered_volume_message(target: str) -> str:
    return (
        f"the image declares the volume {target}, which Volumes does not cover, so the container finds it empty at each"
        f" start. Let the resource depend on a disk, or add --tmpfs={target} to Options if the data is temporary"
    )


def _no_image_message(values: Values) -> str:
    return f"there is no image {values['Image']}: install it with 'podman pull' or 'podman load'"
