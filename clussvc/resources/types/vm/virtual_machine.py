"""Virtual Machine resource type: a QEMU/KVM guest, with live migration on planned moves.

libvirt is not used. Its daemon would own the process, which would then not be killed when the node's lease expires.

A guest is suspended by freezing QEMU. Its disk requests are system calls of its threads, so none is in flight once the
freeze is complete. QEMU's locks on the images are then released, because they would keep the next owner from starting.
"""

from __future__ import annotations

import hashlib
import itertools
import json
import os
import platform
import re
import shlex
import socket
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.monitor_messages import LiveMigration
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.plugin.sdk.foreign_processes import having_open
from clussvc.plugin.sdk.paths import on_disk, private_run_directory
from clussvc.plugin.sdk.server import ServerType, Values, items
from clussvc.plugin.sdk.server_checks import rejection
from clussvc.plugin.types.base import Process, Resource, update_warning
from clussvc.plugin.types.config_check import CANNOT_CHECK, Trial
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.vm import disks as qemu_disks
from clussvc.resources.types.vm.emulator import qemu, qemu_panic_device
from clussvc.resources.types.vm.guest_probe import EVENT_SOCKET, ProbeAction, ProbeOutage, ResetWatch
from clussvc.resources.types.vm.migration import HANDSHAKE_PROPERTY, QemuMigration
from clussvc.resources.types.vm.qmp import SOCKET, qmp_command
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import detect
from clussvc.system.net import rtnetlink
from clussvc.system.process.load import stretched_ms
from clussvc.system.storage import file_locks
from clussvc.system.storage.lock_protection import lock_protects
from clussvc.system.syscalls import monotonic_ms

QEMU: Final = qemu(detect())
PROBE_CONNECT_TIMEOUT_MS: Final = 3_000
PROBE_TIMEOUT_S: Final = 300
STOP_GRACE_MS: Final = 5_000
STOPPED: Final = {
    "internal-error": "QEMU or KVM has stopped the guest after an internal error",
    "watchdog": "the guest's watchdog has expired",
    "guest-panicked": "the guest's kernel has crashed",
    "shutdown": "the guest has shut itself down; take the resource offline for that",
}
"""The run states that are failures. In all others the guest is running, or is paused with its memory intact."""
HARDWARE: Final = ("Disks", "MemoryMB", "Processors", "Bridges", "Accelerator", "Options")
TRIED_OPTIONS: Final = frozenset(("-cpu", "-smp"))
DISK_OPTIONS: Final = frozenset(("-drive", "-blockdev", "-hda", "-hdb", "-hdc", "-hdd", "-readconfig", "-set"))
HARMLESS_DRIVE: Final = re.compile(r"\b(media=cdrom|read-?only=(on|true|yes)|if=pflash)\b")
DEVICE_OPTIONS: Final = frozenset(("-device", "-netdev", "-nic", "-net"))
UNFROZEN_DEVICE: Final = re.compile(r"vhost(?!=off)|vfio|usb-host|af-xdp")
NOT_FOUND_STATUS: Final = 127


class VirtualMachine(ServerType):
    """A QEMU guest."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Virtual Machine",
        description="A QEMU guest. It is rebooted after a failure, and live-migrated in a planned move.",
        private=(
            PropertyInfo(
                name="Disks",
                kind="M",
                required=True,
                doc="Devices or files, raw or named *.qcow2, that all nodes can access. They may instead be on a "
                "Physical Disk on which the resource depends; a move then shuts the guest down.",
                syntax="path",
            ),
            PropertyInfo(name="MemoryMB", kind="D", default=1024, minimum=8, doc="The guest's memory.", unit="MiB"),
            PropertyInfo(
                name="Processors", kind="D", default=1, minimum=1, maximum=1024, doc="The guest's number of processors."
            ),
            PropertyInfo(
                name="Bridges",
                kind="M",
                default=(),
                doc="One network interface for each entry: BRIDGE or BRIDGE=MAC-ADDRESS.",
            ),
            PropertyInfo(name="Accelerator", kind="S", default="kvm", doc="kvm, or tcg: emulated, and slow."),
            PropertyInfo(
                name="Machine",
                kind="S",
                default="",
                doc="QEMU's machine type. Set automatically, so that it stays the same with a newer QEMU.",
                state="learned",
            ),
            PropertyInfo(
                name="Options",
                kind="S",
                default="",
                doc="Further options of QEMU, such as -cpu or -vnc.",
                syntax="command",
            ),
            PropertyInfo(
                name="Probe", kind="S", default="", doc="ADDRESS:PORT at which the guest must listen.", reloadable=True
            ),
            PropertyInfo(
                name="ProbeTimeout",
                kind="D",
                doc=f"Seconds for which Probe may fail before the guest is restarted; {PROBE_TIMEOUT_S} if not set.",
                unit="s",
                reloadable=True,
            ),
            PropertyInfo(
                name="ShutdownTimeout",
                kind="D",
                default=120,
                doc="Seconds between the shutdown request and powering the guest off.",
                unit="s",
                reloadable=True,
            ),
            PropertyInfo(
                name="MigrationTimeout",
                kind="D",
                default=600,
                doc="Seconds after which a live migration is cancelled and the guest shut down; 0: never migrate.",
                unit="s",
                reloadable=True,
            ),
            PropertyInfo(
                name="MigrationPort",
                kind="D",
                default=0,
                maximum=65_535,
                doc="The port for live migration, for firewalls; 0: any.",
                reloadable=True,
            ),
            PropertyInfo(
                name=HANDSHAKE_PROPERTY,
                kind="S",
                default="",
                secret=True,
                doc="Set automatically during a live migration.",
                reloadable=True,
                state="runtime",
            ),
        ),
        claims=(ExclusiveClaim(kind="disk", properties=("Disks",)),),
        travels=True,
        version=2,
    )
    programs: ClassVar[Mapping[str, str]] = {QEMU: "qemu-system"}
    suspension_limits: ClassVar[str] = (
        "Not during a live migration, or if Options add writable disks, vhost, or devices of the host."
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._qemu: Process | None = None
        self._resets: ResetWatch | None = None
        self._started_with: Values = {}
        self._disk_identities: dict[Path, tuple[int, ...]] = {}
        self._arrived = False
        self._outage: ProbeOutage | None = None
        self._released_locks: Sequence[file_locks.LockedFile] = ()

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check the syntax of the properties."""
        problems = [] if values["Accelerator"] in ("kvm", "tcg") else ["Accelerator must be kvm or tcg"]
        for each in items(values, "Bridges"):
            if not re.fullmatch(r"[\w.-]{1,15}(=([0-9a-f]{2}[:-]){5}[0-9a-f]{2})?", each, re.IGNORECASE):
                problems.append(f"Bridges: {each!r} must be like br0 or br0=52:54:00:12:34:56")
        probe = re.fullmatch(r"(?:\S+:(\d{1,5}))?", str(values["Probe"]))
        if probe is None or not 0 < int(probe[1] or 1) < 65_536:
            problems.append("Probe must be like 192.0.2.7:22")
        try:
            taken = {arg.lstrip("-") for arg in shlex.split(str(values["Options"]))} & {"daemonize", "incoming"}
        except ValueError as error:
            return [*problems, f"Options cannot be split into words: {error}"]
        return problems + [f"Options: leave -{each} to the cluster" for each in sorted(taken)]

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that QEMU, KVM, the bridges and the disks are available."""
        missing = list(super().ready(values))
        if values["Accelerator"] == "kvm" and not os.path.exists("/dev/kvm"):
            missing.append("this node has no /dev/kvm: enable hardware virtualization, or set Accelerator=tcg")
        paths = [GuardedPath(each) for each in items(values, "Disks") if each.startswith("/")]
        disks = [path for path in paths if not qemu_disks.identity(path) and not path.redirection()]
        missing += _disk_problems(paths)
        return missing + [f"there is no {each}" for each in (*_missing_bridges(values), *disks)]

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Inspect the disks, and have QEMU build the machine without them; it quits before the guest runs.

        Options may name files and ports that the running guest uses, so only those without side effects are tried.
        """
        disks = [path for each in items(values, "Disks") if (path := trial.path_on_disk(each)) is not None]
        problems = _disk_problems(disks)
        if trial.online:
            problems += [f"Disks: there is no {each}" for each in disks if not problems and not each.exists()]
            problems += [f"Bridges: there is no {each}" for each in _missing_bridges(values)]
        if problems:
            return problems
        trial.report_disk_protection(_are_disks_protected(values))
        options = shlex.split(str(values["Options"]))
        argv = ["-nodefaults", "-no-user-config", "-display", "none", "-S", "-machine", _model(values), "-m", "16"]
        argv += ["-accel", str(values["Accelerator"]) if os.path.exists("/dev/kvm") else "tcg"]
        if values["Accelerator"] == "tcg" or os.path.exists("/dev/kvm"):
            argv += ["-smp", str(values["Processors"]), *_default_cpu(values)]
            argv += [arg for pair in itertools.pairwise(options) if pair[0] in TRIED_OPTIONS for arg in pair]
        # QEMU checks the names of all options first, and then stops at -version before it acts on any other.
        done = trial.run([QEMU, "-version", *options]) if options else None
        if done is None or not done.status:
            done = trial.run(["sh", "-c", 'echo quit | "$@" -monitor stdio >/dev/null', "sh", QEMU, *argv])
        if done.status == NOT_FOUND_STATUS:
            raise ClusterError(CANNOT_CHECK, f"{QEMU} is not installed")
        return rejection(trial, "QEMU", done.output) if done.status else ()

    def expect(self, migration: LiveMigration) -> None:
        """Start a paused QEMU that receives the guest's memory."""
        if self._can_migrate:
            self._launch("-incoming", "defer")
            port = self.number("MigrationPort")
            QemuMigration(self.resource).listen(migration.epoch, migration.address, port, self._hardware_digest())

    def find_running(self) -> str:
        """Report another QEMU, such as one of libvirt, that has a disk of the guest open."""
        return next(having_open("qemu", [on_disk(self.resource, each) for each in items(self.values, "Disks")]), "")

    def start(self) -> None:
        """Resume the guest after a live migration, or else boot it."""
        self.resource.report_disk_protection(_are_disks_protected(self.values))
        live_migration, migration = self.resource.journey, QemuMigration(self.resource)
        arrived = self._qemu is not None and live_migration is not None and migration.has_arrived(live_migration.epoch)
        migration.forget()
        self._arrived = arrived
        if not arrived:
            self.resource.stop_processes(0)
            self._launch()
            if not self.text("Machine"):
                model = self._qmp("qom-get", path="/machine", property="type")
                self.resource.properties["Machine"] = model.removesuffix("-machine")
        assert self._qemu is not None
        self.resource.need_process(self._qemu)
        self._qmp("cont")
        self._announce()

    def _launch(self, *more: str) -> None:
        disks = [on_disk(self.resource, each) for each in items(self.values, "Disks")]
        if missing := self.ready(self.values) or _disk_problems(disks):
            raise ClusterError("not-ready", "; ".join(missing))
        targets = self._checked_targets(disks)
        self._started_with = self.values
        self._disk_identities = {disk: qemu_disks.identity(disk) for disk in disks}
        argv, directory = [QEMU, "-S", *self._options(), *more], str(private_run_directory(self.resource))
        qemu = self._qemu = self.resource.start_process(argv, folder=directory, essential=False)
        self.resource.wait_until(lambda: qemu.ended is not None or self._qmp("query-status"), every_ms=10)
        if qemu.ended is not None:
            raise ClusterError("start-failed", " ".join(self.resource.last_output().splitlines()[-2:]))
        self._verify_images(qemu.pid, targets)
        self.close()
        self._resets = ResetWatch(GuardedPath(directory))
        for tap, bridge, _ in self._nics():
            self.run_checked("ip", "link", "set", tap, "master", bridge, "up")

    def _checked_targets(self, disks: Sequence[GuardedPath]) -> list[GuardedPath]:
        try:
            return [disk.checked_target() for disk in disks]
        except OSError as error:
            raise ClusterError("not-ready", f"Disks: {error_text(error)}") from error

    def _verify_images(self, pid: int, targets: Sequence[GuardedPath]) -> None:
        """Check what QEMU has opened as root, before the guest can reach it. Raises ClusterError."""
        media = {each["device"]: each.get("inserted", {}) for each in self._qmp("query-block")}
        try:
            for number, target in enumerate(targets):
                qemu_disks.verify_image(pid, target, media[f"virtio{number}"]["image"])
        except OSError as error:
            self.resource.stop_processes(0)
            raise ClusterError("unsafe-path", f"Disks: {error_text(error)}") from error

    def close(self) -> None:
        """Close the connection for QEMU's events."""
        resets, self._resets = self._resets, None
        if resets is not None:
            resets.close()

    def _options(self) -> Iterator[str]:
        yield from ("-nodefaults", "-no-user-config", "-no-shutdown", "-display", "none", "-sandbox", "on")
        yield from ("-machine", _model(self.values), "-accel", self.text("Accelerator"))
        yield from ("-device", qemu_panic_device(detect()), *_default_cpu(self.values))
        yield from ("-m", self.text("MemoryMB"), "-smp", self.text("Processors"))
        yield from ("-qmp", f"unix:{SOCKET},server=on,wait=off")
        yield from ("-qmp", f"unix:{EVENT_SOCKET},server=on,wait=off")
        for disk in items(self.values, "Disks"):
            # Never guess the format from what the guest wrote, and never cache data that another node may change.
            path, image_format = str(on_disk(self.resource, disk)), qemu_disks.format_of(disk)
            # With auto-read-only, QEMU would open the image by name again, after it has been verified.
            options = f"format={image_format},if=virtio,cache=none,auto-read-only=off"
            yield from ("-drive", f"file={path.replace(',', ',,')},{options}")
        for tap, _, hardware in self._nics():
            yield from ("-netdev", f"tap,id={tap},ifname={tap},script=no,downscript=no")
            yield from ("-device", f"virtio-net-pci,netdev={tap},mac={hardware},romfile=")
        yield from shlex.split(self.text("Options"))

    def _nics(self) -> Iterator[tuple[str, str, str]]:
        """Yield the tap device, the bridge and the MAC address of each NIC. The address is the same on every node."""
        for number, text in enumerate(items(self.values, "Bridges")):
            bridge, _, given = text.partition("=")
            own = hashlib.sha256(f"{self.resource.id} {number}".encode()).digest()[:5]
            yield f"vm{own.hex()}", bridge, given or f"52:{own.hex(':')}"

    def health_check(self) -> bool:
        """Check that the guest has come up: QEMU has not stopped it, and it listens at its Probe address."""
        if (status := self._status()) in STOPPED:
            raise ClusterError("not-alive", STOPPED[status])
        if not self._arrived:  # A migrated guest may be rebooting; is_alive gives it its ProbeTimeout.
            self._probe()
        return True

    def looks_alive(self) -> bool:
        """Run ``is_alive``."""
        return self.is_alive()

    def is_alive(self) -> bool:
        """Return True unless the guest needs a restart. A guest that is paused or rebooting would only be harmed by
        one.
        """
        status, was_reset = self._status(), self._resets is not None and self._resets.was_reset()
        if status in STOPPED:
            unreachable = status == "shutdown" and self._outage is not None and self._outage.shutting_down
            raise ClusterError(
                "not-alive", f"{self._probe_failure} and was shut down" if unreachable else STOPPED[status]
            )
        self._report(status)
        if status == "io-error":
            self._qmp("cont")  # QEMU retries the write, and pauses the guest again if that still fails.
        if status != "running":
            self._outage = None
            return True
        try:
            self._probe()
        except OSError as error:
            self._handle_probe_failure(error, was_reset=was_reset)
        else:
            self._outage = None
            self.resource.clear_warning("probe")
        return True

    def _report(self, status: str) -> None:
        if status == "running":
            problem = ""
        elif status == "io-error":
            problem = "the guest is paused until a full or failing disk can be written"
        else:
            problem = f"the guest is not running (QEMU reports {status!r})"
        update_warning(self.resource, "paused", problem)
        self.resource.report_serving("paused", problem)

    def _probe(self) -> None:
        host, _, port = self.text("Probe").rpartition(":")
        if host:
            limit_ms = stretched_ms(PROBE_CONNECT_TIMEOUT_MS)  # The guest's kernel needs a processor to answer.
            socket.create_connection((host.strip("[]"), int(port)), limit_ms / 1000).close()

    def _handle_probe_failure(self, error: OSError, *, was_reset: bool) -> None:
        self._outage = self._outage or ProbeOutage()
        verdict = self._outage.failed(
            monotonic_ms(),
            was_reset=was_reset,
            timeout_ms=1000 * self._probe_timeout_s,
            shutdown_ms=1000 * self.number("ShutdownTimeout"),
        )
        if verdict is ProbeAction.WARN:
            self.resource.raise_warning(
                "probe",
                f"the guest does not answer at {self.text('Probe')} ({error}); it is restarted if that lasts"
                f" {self._probe_timeout_s} s",
            )
        elif verdict is ProbeAction.SHUT_DOWN:
            self._qmp("system_powerdown")
        elif verdict is ProbeAction.FAIL:
            raise ClusterError("not-alive", f"{self._probe_failure} and did not shut down within its ShutdownTimeout")

    @property
    def _probe_timeout_s(self) -> int:
        return int(self.text("ProbeTimeout") or PROBE_TIMEOUT_S)

    @property
    def _probe_failure(self) -> str:
        return f"the guest did not answer at {self.text('Probe')} for {self._probe_timeout_s} s (ProbeTimeout)"

    @classmethod
    def suspension_obstacle(cls, values: Values) -> str:
        """Report options with which the kernel, a device or another process could act for a frozen guest."""
        for option, argument in itertools.pairwise([*shlex.split(str(values["Options"])), ""]):
            name = "-" + option.lstrip("-") if option.startswith("-") else ""
            if name in DISK_OPTIONS and not HARMLESS_DRIVE.search(argument):
                return f"a disk that is added by {option} in Options may be written to or locked while QEMU is frozen"
            if name in DEVICE_OPTIONS and (found := UNFROZEN_DEVICE.search(argument)):
                return f"{found[0]} in Options keeps working while QEMU is frozen"
        return ""

    def suspend_storage(self) -> None:
        """Release the frozen QEMU's locks on its images."""
        assert self._qemu is not None
        try:
            self._released_locks = file_locks.release_locks(self._qemu.pid)
        except OSError as error:
            raise ClusterError("not-suspended", f"QEMU's image locks cannot be released: {error.strerror}") from error

    def resume_storage(self) -> None:
        """Lock the images again, unless they are in use elsewhere."""
        assert self._qemu is not None
        try:
            file_locks.restore_locks(self._qemu.pid, self._released_locks)
        except OSError as error:
            raise ClusterError("not-resumed", f"QEMU's image locks cannot be restored: {error.strerror}") from error

    def resume(self) -> None:
        """Announce the guest's MAC addresses, and do not count the suspension against ProbeTimeout."""
        if self._outage is not None and not self._outage.shutting_down:
            self._outage = None
        self._announce()

    def _announce(self) -> None:
        self._qmp("announce-self", initial=20, max=500, rounds=5, step=50)

    def offline(self) -> None:
        """Migrate the guest to the next owner, or else shut it down."""
        if not self._migrate_away():
            try:
                self.resource.wait_until(self._is_off, limit_ms=1000 * self.number("ShutdownTimeout"), every_ms=500)
            except ClusterError:
                self.resource.report_kill("the guest did not shut down within its ShutdownTimeout, and is powered off")
        self.resource.stop_processes(max(self.resource.stop_left_ms(STOP_GRACE_MS), STOP_GRACE_MS))

    def _migrate_away(self) -> bool:
        live_migration, migration = self.resource.journey, QemuMigration(self.resource)
        if live_migration is None or live_migration.address or not self._can_migrate:
            return False
        try:
            self._require_unchanged()
            migration.send(live_migration.epoch, 1000 * self.number("MigrationTimeout"), self._hardware_digest())
        except ClusterError as error:
            self.resource.log_warning(f"live migration is not possible, so the guest is shut down: {error.message}")
            return False
        finally:
            migration.forget()
        return True

    def _require_unchanged(self) -> None:
        """Refuse to migrate after a hardware or disk change: a guest that resumed with a different disk would corrupt
        it.
        """
        latest = self.resource.properties.latest
        changed = [name for name in HARDWARE if latest(name) not in (None, self._started_with.get(name))]
        if changed:
            raise ClusterError("not-migrated", f"{', '.join(changed)} changed after the guest was started")
        for disk, identity in self._disk_identities.items():
            if qemu_disks.identity(disk) != identity:
                raise ClusterError("not-migrated", f"{disk} was replaced after the guest was started")

    def _hardware_digest(self) -> str:
        """Return a digest of the settings with which this QEMU was started, and of the images that it has open now."""
        media = (each.get("inserted", {}) for each in self._qmp("query-block"))
        images = [(each.get("file"), each.get("drv")) for each in media]
        model = self._qmp("qom-get", path="/machine", property="type")
        described = json.dumps([model, images, *(self._started_with.get(name) for name in HARDWARE)])
        return hashlib.sha256(described.encode()).hexdigest()[:32]

    def _is_off(self) -> bool:
        if self._qemu is None or self._qemu.ended is not None or (status := self._status()) in STOPPED:
            return True
        if status != "running":  # A paused guest cannot react to its power button.
            self._qmp("system_wakeup" if status == "suspended" else "cont")
        self._qmp("system_powerdown")  # Repeated, because a booting guest ignores it.
        return False

    @property
    def _can_migrate(self) -> bool:
        return self.number("MigrationTimeout") > 0 and not self.resource.mount_points

    def _status(self) -> str:
        return str(self._qmp("query-status")["status"])

    def _qmp(self, command: str, **arguments: object) -> Any:
        return qmp_command(private_run_directory(self.resource), command, **arguments)


def _model(values: Values) -> str:
    return str(values["Machine"]) or ("q35" if platform.machine() == "x86_64" else "virt")


def _default_cpu(values: Values) -> tuple[str, ...]:
    """Replace QEMU's 32-bit default processor on arm64, which KVM refuses. A later -cpu in Options overrides this."""
    uses_kvm = str(values["Accelerator"]).startswith("kvm")
    return ("-cpu", "host") if uses_kvm and platform.machine() == "aarch64" else ()


def _missing_bridges(values: Values) -> list[str]:
    return sorted({each.partition("=")[0] for each in items(values, "Bridges")} - {x.name for x in rtnetlink.links()})


def _are_disks_protected(values: Values) -> bool:
    """Return whether QEMU's locks protect all images. One on a disk of the group is as safe as that disk."""
    options = shlex.split(str(values["Options"]))
    added = (value for name, value in itertools.pairwise(options) if f"-{name.lstrip('-')}" in DISK_OPTIONS)
    if not all(HARMLESS_DRIVE.search(value) for value in added):
        return False
    return all(lock_protects(disk) for disk in items(values, "Disks") if disk.startswith("/"))


def _disk_problems(disks: Iterable[Path]) -> list[str]:
    problems = (qemu_disks.access_problem(GuardedPath(disk)) or qemu_disks.format_problem(disk) for disk in disks)
    return list(filter(None, problems))
