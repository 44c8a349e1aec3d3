"""Container: an image that podman runs, made anew at each online; what is to stay lies in its volumes.

podman is told to leave control groups alone, so the container's processes are the resource's, and end as those of any
other. What remains then are two mounts, which are undone without podman: a node that must let go has no time for it.
The container shares the network of its node, and finds the address of its group in CLUSSVC_ADDRESS.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from resource import getrlimit
from typing import Any, ClassVar, Final

from clussvc.linux.files import write_whole
from clussvc.linux.mounts import mounts
from clussvc.linux.unmounting import unmount
from clussvc.model.errors import ClusterError
from clussvc.model.probes import Activity, Evidence
from clussvc.resources.monitor.run_as import LIMITS
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo, check_private
from clussvc.resources.types import container_options, container_volumes
from clussvc.resources.types.container_volumes import Volume
from clussvc.resources.types.places import own_run_folder
from clussvc.resources.types.server import Server, Values, items, on_one_line
from clussvc.resources.types.trial import Trial

PODMAN: Final = ("podman", "--cgroup-manager=cgroupfs", "--log-level=error")
OURS: Final = ("--cgroups=disabled", "--network=host", "--restart=no", "--no-healthcheck", "--sdnotify=ignore")
MARKS: Final = ("CLUSSVC_RESOURCE", "CLUSSVC_RUN", "CLUSSVC_NODE", "CLUSSVC_INSTANCE")
LIMIT_MAX: Final = {"nofile": 1 << 20, "nproc": 1 << 15}
ASK_LIMIT_S: Final = 8.0


class Container(Server):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Container",
        description="A container (podman) in the network of its node, with volumes on the disk of its group.",
        private=(
            PropertyInfo(name="Image", kind="S", required=True, doc="Every possible owner has it: none is pulled."),
            PropertyInfo(name="CommandLine", kind="S", default="", doc="Instead of the image's own."),
            PropertyInfo(
                name="Volumes",
                kind="M",
                default=(),
                doc="Each FOLDER:INSIDE[:ro]; a relative folder begins at the disk on which it depends.",
            ),
            PropertyInfo(name="Environment", kind="M", default=(), secret=True, doc="Each NAME=VALUE."),
            PropertyInfo(name="Port", kind="D", default=0, maximum=65_535, doc="Where it must listen; 0: nowhere."),
            PropertyInfo(name="HealthCommand", kind="S", default="", doc="Run within it; it must succeed."),
            PropertyInfo(name="StopTimeout", kind="D", default=10, maximum=3_600, doc="Seconds until it is killed."),
            PropertyInfo(name="Options", kind="S", default="", doc="Further options of podman create."),
        ),
        claims=(Claim(kind="port", properties=("Port",)),),
    )
    programs: ClassVar[Mapping[str, str]] = {"podman": "podman"}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """All of it can be read, and no option is without effect or conflicts with the cluster."""
        return cls._errors(values) or container_options.ineffective(str(values["Options"]))

    def check_again(self) -> None:
        """Stored options without an effect only cause a warning, so that they do not stop a service at a failover."""
        given = {name: self.resource.properties[name] for name in self.resource.properties}
        if wrong := check_private(self.info, given) or self._errors(self.values):
            raise ClusterError("bad-property", "; ".join(wrong))

    @staticmethod
    def _errors(values: Values) -> list[str]:
        wrong = on_one_line(values, "Image")
        for name in ("CommandLine", "HealthCommand", "Options"):
            try:
                shlex.split(str(values[name]))
            except ValueError as error:
                wrong.append(f"{name} cannot be split into words: {error}")
        wrong += container_options.conflicting(str(values["Options"]))
        wrong += [f"Volumes: {each!r} must be FOLDER:/INSIDE" for each in items(values, "Volumes") if ":/" not in each]
        if not all(re.fullmatch(r"\w+=.*", each) for each in items(values, "Environment")):
            wrong.append("Environment must each be NAME=VALUE, on one line")
        return wrong

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Whether podman has the image."""
        if lacking := super().ready(values):
            return lacking
        words = [*PODMAN, "image", "exists", "--", str(values["Image"])]
        done = subprocess.run(words, capture_output=True, timeout=ASK_LIMIT_S, check=False)
        return [done.stderr.decode(errors="replace").strip() or _no_image(values)] if done.returncode else ()

    @classmethod
    def fingerprint(cls, values: Values) -> str:
        """The id of the image, because one tag can name a different image on each node."""
        return _of_image(values, "{{.Id}}")

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """In validation: the volumes of the image whose data cannot follow the group, because there is no disk."""
        if trial.changed or trial.providers("Physical Disk"):
            return ()
        covered = [os.path.normpath(each.split(":")[1]) for each in items(values, "Volumes")]
        options = str(values["Options"])
        declared = json.loads(_of_image(values, "{{json .Config.Volumes}}") or "null") or ()
        return [
            _not_following(path)
            for path in map(
                os.path.normpath, () if re.search(r"--image-volume[= ](ignore|tmpfs)", options) else declared
            )
            if path not in options and not any(Path(path).is_relative_to(each) for each in covered)
        ]

    def find_running(self) -> str | Activity:
        """Whether podman runs the same image outside the cluster. It is the same service if it has the same data."""
        image = _of_image(self.values, "{{.Id}}")
        running = self._podman("ps", "--quiet", "--no-trunc").split() if image else ()
        found = json.loads(self._podman("container", "inspect", *running)) if running else ()
        similar = [each for each in found if each["Image"] == image and not each["Name"].startswith("clussvc-")]
        ours = {each.source.resolve() for each in self._volumes() if "ro" not in each.flags.split(",")}
        for container in similar:
            if shared := ours & {Path(each["Source"]).resolve() for each in container["Mounts"]}:
                return f"the container {container['Name']} runs the same image on {min(shared)}"
        texts = (f"the container {each['Name']} runs the same image" for each in similar)
        return next((Activity(text=text, evidence=Evidence.SIMILAR) for text in texts), "")

    def start(self) -> None:
        """In steps, so that each mount is written down before it is made."""
        if ineffective := container_options.ineffective(self.text("Options")):
            self.resource.raise_warning("options", "; ".join(ineffective))
        volumes = self._volumes()
        self._empty: list[Path] = []
        self._create(volumes)
        if more := self._relocate_anonymous_volumes(volumes):
            self._podman("rm", "--force", "--volumes", self._id)
            self._create([*volumes, *more])
        layer = self._inspect('{{index .GraphDriver.Data "UpperDir"}}').removesuffix("diff")
        self.resource.remember({"marks": [self._id, *([layer] if layer.startswith("/") else [])]})
        self._attached = self.resource.start_process([*PODMAN, "start", "--attach", self._id])

    def _volumes(self) -> list[Volume]:
        return container_volumes.configured(self.resource, items(self.values, "Volumes"))

    def _create(self, volumes: Sequence[Volume]) -> None:
        # After a kill, "create --replace" of podman 5.4 fails once. So may this, but it removes the container.
        self.resource.run([*PODMAN, "rm", "--force", "--time=0", "--ignore", self._name])
        try:
            self._empty += container_volumes.create_missing(volumes, self.text("Image"), self._podman, self.succeed)
            words = [*self._options(volumes), "--", self.text("Image"), *shlex.split(self.text("CommandLine"))]
            self._id = self._podman("create", *words).split()[-1]
        except ClusterError as error:
            if "image not known" in error.message:
                raise ClusterError("not-ready", _no_image(self.values)) from error
            raise

    def _relocate_anonymous_volumes(self, volumes: Sequence[Volume]) -> list[Volume]:
        """Find a place on the disk for each volume that podman would keep on this node, and report it."""
        more, self._local_volumes = [], {}
        for target, name in container_volumes.anonymous(json.loads(self._inspect("{{json .Mounts}}")) or ()).items():
            place = container_volumes.place_for(self.resource, target, volumes)
            if place is None:
                self._local_volumes[target] = name
                self.resource.raise_warning(f"volume {target}", _not_following(target))
                continue
            more.append(place)
            if container_volumes.IMAGE_VOLUMES in place.source.parts:
                self.resource.raise_warning(
                    f"volume {target}",
                    f"Volumes does not cover the volume {target} of the image, so its data is kept in {place.source}."
                    " To choose the directory, move the data while the resource is offline, and add it to Volumes",
                )
        return more

    @property
    def _name(self) -> str:
        return re.sub(r"[^a-zA-Z0-9.-]", "_", f"clussvc-{self.resource.id}")

    def _podman(self, *words: str) -> str:
        return self.succeed(*PODMAN, *words)

    def _options(self, volumes: Sequence[Volume]) -> Iterator[str]:
        variables = own_run_folder(self.resource) / "environment"
        write_whole(variables, "\n".join(items(self.values, "Environment")).encode(), mode=0o600)
        yield from ("--replace", f"--name={self._name}", "--pull=never", f"--env-file={variables}")
        for limit in ("nofile", "nproc"):  # podman would ask for more than this node may have.
            yield f"--ulimit={limit}={min(getrlimit(LIMITS[limit])[1] % 2**63, LIMIT_MAX[limit])}"
        yield from (f"--env={each}" for each in (*MARKS, f"CLUSSVC_ADDRESS={self.address}"))
        yield from (f"--hostname={each.Name}" for each in self.resource.providers("Network Name")[:1])
        yield from (each.option(chown=each.source in self._empty) for each in volumes)
        yield from (*shlex.split(self.text("Options")), *OURS)

    def looks_alive(self) -> bool:
        """Whether it listens."""
        if port := self.number("Port"):
            socket.create_connection((self.address, port), ASK_LIMIT_S).close()
        return True

    def ask(self) -> bool:
        """And whether it runs, and says that it is well."""
        self.looks_alive()
        if health := shlex.split(self.text("HealthCommand")):
            done = self.resource.run([*PODMAN, "exec", self._id, *health], limit_ms=20_000)
            if done.status:
                raise ClusterError("not-alive", f"its HealthCommand ends with {done.status}: {done.output[-500:]}")
        return bool(health) or self._inspect("{{.State.Status}}") == "running"

    def offline(self) -> None:
        """By the signal that its image names."""
        limit_s = self.number("StopTimeout")
        self.resource.start_process([*PODMAN, "stop", f"--time={limit_s}", self._id], essential=False)
        self.resource.wait_until(lambda: self._attached.ended is not None, limit_ms=1000 * (limit_s + 20), every_ms=20)
        self._podman("rm", "--force", self._id)
        for target, name in self._local_volumes.items():
            directory = self._podman("volume", "inspect", "--format={{.Mountpoint}}", name)
            if os.listdir(directory):
                self.resource.report_event(f"The data of the volume {target} stays on this node, in {directory}.")
            else:
                self._podman("volume", "rm", name)

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Its root and its shared memory, on the node's own disk. podman's note of it goes at the next online."""
        for mount in reversed(mounts()):
            if any(mark in mount.point for mark in record["marks"]):
                with contextlib.suppress(OSError):  # Somebody looks into it, which keeps no other node from anything.
                    unmount(mount.point)

    def _inspect(self, what: str) -> str:
        return self.succeed(*PODMAN, "container", "inspect", f"--format={what}", self._id)


def _of_image(values: Values, template: str) -> str:
    """A field of the image; empty if this node has no podman or no such image."""
    words = [*PODMAN, "image", "inspect", f"--format={template}", "--", str(values["Image"])]
    with contextlib.suppress(FileNotFoundError):
        done = subprocess.run(words, capture_output=True, text=True, timeout=ASK_LIMIT_S, check=False)
        return "" if done.returncode else done.stdout.strip()
    return ""


def _not_following(target: str) -> str:
    return (
        f"the image declares the volume {target}, which Volumes does not cover, so the container finds it empty at each"
        f" start. Let the resource depend on a disk, or add --tmpfs={target} to Options if the data is temporary"
    )


def _no_image(values: Values) -> str:
    return f"there is no image {values['Image']} on this node: get it there with 'podman pull' or 'podman load'"
