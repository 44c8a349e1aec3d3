"""Virtual Machine: a guest of QEMU, which goes on running through a planned move.

There is no libvirt between: its daemon would own the process, which then would not end with the node's lease.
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

from clussvc.linux import rtnetlink
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import Journey
from clussvc.resources.monitor.kernel import monotonic_ms
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import qemu_disks
from clussvc.resources.types.base import Process, Resource
from clussvc.resources.types.foreign_processes import having_open
from clussvc.resources.types.places import on_disk, own_run_folder
from clussvc.resources.types.qemu_migration import WORD, Migration
from clussvc.resources.types.qemu_probe import EVENT_SOCKET, ProbeOutage, ResetWatch, Verdict
from clussvc.resources.types.qemu_talk import SOCKET, ask_qemu
from clussvc.resources.types.server import Server, Values, items
from clussvc.resources.types.server_checks import rejection
from clussvc.resources.types.trial import CANNOT_CHECK, Trial

QEMU: Final = f"qemu-system-{platform.machine()}"
PROBE_LIMIT_S: Final = 3.0
PROBE_TIMEOUT_S: Final = 300
END_GRACE_MS: Final = 5_000
STOPPED: Final = {
    "internal-error": "QEMU or KVM has stopped the guest after an internal error",
    "watchdog": "the guest's watchdog has expired",
    "guest-panicked": "the guest's kernel has crashed",
    "shutdown": "the guest has shut itself down; take the resource offline for that",
}
"""The run states that are failures. In all others the guest is running, or is paused with its memory intact."""
HARDWARE: Final = ("Disks", "MemoryMB", "Processors", "Bridges", "Accelerator", "Options")
TRIED_OPTIONS: Final = frozenset(("-cpu", "-smp"))
NOT_FOUND_STATUS: Final = 127
RELOADABLE: Final = frozenset(("probe", "probetimeout", "shutdowntimeout", "migrationtimeout", "migrationport"))


class VirtualMachine(Server):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Virtual Machine",
        description="A guest of QEMU. It is started anew after a failure, and keeps running through a planned move.",
        private=(
            PropertyInfo(
                name="Disks",
                kind="M",
                required=True,
                doc="Devices or files, raw or named *.qcow2, that all nodes reach. They may instead lie on a Physical"
                " Disk on which it depends; then a move shuts it down.",
            ),
            PropertyInfo(name="MemoryMB", kind="D", default=1024, minimum=8, doc="Of the guest."),
            PropertyInfo(name="Processors", kind="D", default=1, minimum=1, maximum=1024, doc="Of the guest."),
            PropertyInfo(name="Bridges", kind="M", default=(), doc="A card for each: BRIDGE or BRIDGE=MAC-ADDRESS."),
            PropertyInfo(name="Accelerator", kind="S", default="kvm", doc="kvm, or tcg: emulated, and slow."),
            PropertyInfo(
                name="Machine", kind="S", default="", doc="QEMU's model; filled in, so that it stays with a newer QEMU."
            ),
            PropertyInfo(name="Options", kind="S", default="", doc="Further options of QEMU, such as -cpu or -vnc."),
            PropertyInfo(name="Probe", kind="S", default="", doc="ADDRESS:PORT at which the guest must listen."),
            # Without a declared default, which nodes of release 0.2.0 would refuse as an unknown property.
            PropertyInfo(
                name="ProbeTimeout",
                kind="D",
                doc=f"Seconds for which Probe may fail before the guest is restarted; {PROBE_TIMEOUT_S} if not set.",
            ),
            PropertyInfo(
                name="ShutdownTimeout", kind="D", default=120, doc="Seconds from its power button to the end of power."
            ),
            PropertyInfo(
                name="MigrationTimeout",
                kind="D",
                default=600,
                doc="Seconds after which a live migration is given up, and the guest shut down; 0: none is tried.",
            ),
            PropertyInfo(name="MigrationPort", kind="D", default=0, maximum=65_535, doc="For firewalls; 0: any."),
            PropertyInfo(name=WORD, kind="S", default="", secret=True, doc="Filled in during a live migration."),
        ),
        claims=(Claim(kind="disk", properties=("Disks",)),),
        travels=True,
        version=2,
    )
    programs: ClassVar[Mapping[str, str]] = {QEMU: "qemu-system"}

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._qemu: Process | None = None
        self._resets: ResetWatch | None = None
        self._started_with: Values = {}
        self._disk_identities: dict[Path, tuple[int, ...]] = {}
        self._arrived = False
        self._outage: ProbeOutage | None = None

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """All of it can be read."""
        wrong = [] if values["Accelerator"] in ("kvm", "tcg") else ["Accelerator must be kvm or tcg"]
        for each in items(values, "Bridges"):
            if not re.fullmatch(r"[\w.-]{1,15}(=([0-9a-f]{2}[:-]){5}[0-9a-f]{2})?", each, re.IGNORECASE):
                wrong.append(f"Bridges: {each!r} must be like br0 or br0=52:54:00:12:34:56")
        probe = re.fullmatch(r"(?:\S+:(\d{1,5}))?", str(values["Probe"]))
        if probe is None or not 0 < int(probe[1] or 1) < 65_536:
            wrong.append("Probe must be like 192.0.2.7:22")
        try:
            taken = {word.lstrip("-") for word in shlex.split(str(values["Options"]))} & {"daemonize", "incoming"}
        except ValueError as error:
            return [*wrong, f"Options cannot be split into words: {error}"]
        return wrong + [f"Options: leave -{each} to the cluster" for each in sorted(taken)]

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Whether QEMU, the processor's help, the bridges and the disks are there."""
        lacking = list(super().ready(values))
        if values["Accelerator"] == "kvm" and not os.path.exists("/dev/kvm"):
            lacking.append("this node has no /dev/kvm: switch virtualization on, or set Accelerator=tcg")
        disks = [each for each in items(values, "Disks") if each.startswith("/") and not os.path.exists(each)]
        lacking += _format_problems(Path(each) for each in items(values, "Disks") if each.startswith("/"))
        return lacking + [f"there is no {each} on this node" for each in (*_missing_bridges(values), *disks)]

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Inspect the disks, and have QEMU build the machine without them; it quits before the guest runs.

        Options may name files and ports that the running guest uses, so only those that are free of effects are tried.
        """
        disks = [path for each in items(values, "Disks") if (path := trial.path_on_disk(each)) is not None]
        problems = _format_problems(disks)
        if trial.online:
            problems += [f"Disks: there is no {each}" for each in disks if not each.exists()]
            problems += [f"Bridges: there is no {each} on this node" for each in _missing_bridges(values)]
        if problems:
            return problems
        options = shlex.split(str(values["Options"]))
        words = ["-nodefaults", "-no-user-config", "-display", "none", "-S", "-machine", _model(values), "-m", "16"]
        words += ["-accel", str(values["Accelerator"]) if os.path.exists("/dev/kvm") else "tcg"]
        if values["Accelerator"] == "tcg" or os.path.exists("/dev/kvm"):
            words += ["-smp", str(values["Processors"])]
            words += [word for pair in itertools.pairwise(options) if pair[0] in TRIED_OPTIONS for word in pair]
        # QEMU checks the names of all options first, and then stops at -version before it acts on any other.
        done = trial.run([QEMU, "-version", *options]) if options else None
        if done is None or not done.status:
            done = trial.run(["sh", "-c", 'echo quit | "$@" -monitor stdio >/dev/null', "sh", QEMU, *words])
        if done.status == NOT_FOUND_STATUS:
            raise ClusterError(CANNOT_CHECK, f"{QEMU} is not installed")
        return rejection(trial, "QEMU", done.output) if done.status else ()

    def expect(self, journey: Journey) -> None:
        """A QEMU whose processors stand still takes the guest's memory."""
        if self._may_travel:
            self._launch("-incoming", "defer")
            port = self.number("MigrationPort")
            Migration(self.resource).invite(journey.epoch, journey.address, port, self._hardware_digest())

    def find_running(self) -> str:
        """Whether another QEMU, such as one of libvirt, has a disk of the guest open."""
        return next(having_open("qemu", [on_disk(self.resource, each) for each in items(self.values, "Disks")]), "")

    def start(self) -> None:
        """Go on where the guest has stopped on the last owner, or boot it."""
        journey, migration = self.resource.journey, Migration(self.resource)
        arrived = self._qemu is not None and journey is not None and migration.has_arrived(journey.epoch)
        migration.forget()
        self._arrived = arrived
        if not arrived:
            self.resource.stop_processes(0)
            self._launch()
            if not self.text("Machine"):
                model = self._ask("qom-get", path="/machine", property="type")
                self.resource.properties["Machine"] = model.removesuffix("-machine")
        assert self._qemu is not None
        self.resource.need_process(self._qemu)
        self._ask("cont")
        self._ask("announce-self", initial=20, max=500, rounds=5, step=50)

    def _launch(self, *more: str) -> None:
        disks = [on_disk(self.resource, each) for each in items(self.values, "Disks")]
        if lacking := self.ready(self.values) or _format_problems(disks):
            raise ClusterError("not-ready", "; ".join(lacking))
        self._started_with = self.values
        self._disk_identities = {disk: qemu_disks.identity(disk) for disk in disks}
        words, folder = [QEMU, "-S", *self._options(), *more], str(own_run_folder(self.resource))
        qemu = self._qemu = self.resource.start_process(words, folder=folder, essential=False)
        self.resource.wait_until(lambda: qemu.ended is not None or self._ask("query-status"), every_ms=10)
        if qemu.ended is not None:
            raise ClusterError("start-failed", " ".join(self.resource.last_output().splitlines()[-2:]))
        self.close()
        self._resets = ResetWatch(Path(folder))
        for tap, bridge, _ in self._cards():
            self.succeed("ip", "link", "set", tap, "master", bridge, "up")

    def close(self) -> None:
        """Close the connection for QEMU's events."""
        resets, self._resets = self._resets, None
        if resets is not None:
            resets.close()

    def _options(self) -> Iterator[str]:
        yield from ("-nodefaults", "-no-user-config", "-no-shutdown", "-display", "none", "-sandbox", "on")
        yield from ("-machine", _model(self.values), "-accel", self.text("Accelerator"), "-device", "pvpanic-pci")
        yield from ("-m", self.text("MemoryMB"), "-smp", self.text("Processors"))
        yield from ("-qmp", f"unix:{SOCKET},server=on,wait=off")
        yield from ("-qmp", f"unix:{EVENT_SOCKET},server=on,wait=off")
        for disk in items(self.values, "Disks"):
            # The format is not guessed from what the guest has written; and no node keeps what another one changes.
            path, form = str(on_disk(self.resource, disk)), qemu_disks.format_of(disk)
            yield from ("-drive", f"file={path.replace(',', ',,')},format={form},if=virtio,cache=none")
        for tap, _, hardware in self._cards():
            yield from ("-netdev", f"tap,id={tap},ifname={tap},script=no,downscript=no")
            yield from ("-device", f"virtio-net-pci,netdev={tap},mac={hardware},romfile=")
        yield from shlex.split(self.text("Options"))

    def _cards(self) -> Iterator[tuple[str, str, str]]:
        """Its end on the node, the bridge, and the hardware address, which is the same on every node."""
        for number, text in enumerate(items(self.values, "Bridges")):
            bridge, _, given = text.partition("=")
            own = hashlib.sha256(f"{self.resource.id} {number}".encode()).digest()[:5]
            yield f"vm{own.hex()}", bridge, given or f"52:{own.hex(':')}"

    def ask(self) -> bool:
        """Whether the guest has come up: QEMU has not stopped it, and it listens at its Probe address."""
        if (status := self._status()) in STOPPED:
            raise ClusterError("not-alive", STOPPED[status])
        if not self._arrived:  # A migrated guest may be rebooting; is_alive gives it its ProbeTimeout.
            self._probe()
        return True

    def looks_alive(self) -> bool:
        """The same as ``is_alive``."""
        return self.is_alive()

    def is_alive(self) -> bool:
        """Whether the guest should be left alone. A restart would only harm one that is paused or rebooting."""
        status, was_reset = self._status(), self._resets is not None and self._resets.was_reset()
        if status in STOPPED:
            unreachable = status == "shutdown" and self._outage is not None and self._outage.shutting_down
            raise ClusterError(
                "not-alive", f"{self._probe_failure} and was shut down" if unreachable else STOPPED[status]
            )
        self._report(status)
        if status == "io-error":
            self._ask("cont")  # QEMU retries the write, and pauses the guest again if that still fails.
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
            self.resource.clear_warning("paused")
        elif status == "io-error":
            self.resource.raise_warning("paused", "the guest is paused until a full or failing disk can be written")
        else:
            self.resource.raise_warning("paused", f"the guest is not running (QEMU reports {status!r})")

    def _probe(self) -> None:
        host, _, port = self.text("Probe").rpartition(":")
        if host:
            socket.create_connection((host.strip("[]"), int(port)), PROBE_LIMIT_S).close()

    def _handle_probe_failure(self, error: OSError, *, was_reset: bool) -> None:
        self._outage = self._outage or ProbeOutage()
        verdict = self._outage.failed(
            monotonic_ms(),
            was_reset=was_reset,
            timeout_ms=1000 * self._probe_timeout_s,
            shutdown_ms=1000 * self.number("ShutdownTimeout"),
        )
        if verdict is Verdict.WARN:
            self.resource.raise_warning(
                "probe",
                f"the guest does not answer at {self.text('Probe')} ({error}); it is restarted if that lasts"
                f" {self._probe_timeout_s} s",
            )
        elif verdict is Verdict.SHUT_DOWN:
            self._ask("system_powerdown")
        elif verdict is Verdict.FAIL:
            raise ClusterError("not-alive", f"{self._probe_failure} and did not shut down within its ShutdownTimeout")

    @property
    def _probe_timeout_s(self) -> int:
        return int(self.text("ProbeTimeout") or PROBE_TIMEOUT_S)

    @property
    def _probe_failure(self) -> str:
        return f"the guest did not answer at {self.text('Probe')} for {self._probe_timeout_s} s (ProbeTimeout)"

    def reload(self, changed: Sequence[str]) -> bool:
        """The probe and the timeouts apply at once; hardware changes at the next boot."""
        return RELOADABLE.issuperset(map(str.casefold, changed))

    def offline(self) -> None:
        """Send it to the next owner, or else shut it down."""
        if not self._has_left():
            try:
                self.resource.wait_until(self._is_off, limit_ms=1000 * self.number("ShutdownTimeout"), every_ms=500)
            except ClusterError:
                self.resource.log_warning("the guest has not shut down within its ShutdownTimeout, and loses its power")
        self.resource.stop_processes(END_GRACE_MS)

    def _has_left(self) -> bool:
        journey, migration = self.resource.journey, Migration(self.resource)
        if journey is None or journey.address or not self._may_travel:
            return False
        try:
            self._require_unchanged()
            migration.send(journey.epoch, 1000 * self.number("MigrationTimeout"), self._hardware_digest())
        except ClusterError as error:
            self.resource.log_warning(f"it cannot be moved while it runs, and is shut down: {error.message}")
            return False
        finally:
            migration.forget()
        return True

    def _require_unchanged(self) -> None:
        """Refuse to migrate after a change of hardware: the guest's memory would corrupt any disk but its own."""
        latest = self.resource.properties.latest
        changed = [name for name in HARDWARE if latest(name) not in (None, self._started_with.get(name))]
        if changed:
            raise ClusterError("not-migrated", f"{', '.join(changed)} changed after the guest was started")
        for disk, identity in self._disk_identities.items():
            if qemu_disks.identity(disk) != identity:
                raise ClusterError("not-migrated", f"{disk} was replaced after the guest was started")

    def _hardware_digest(self) -> str:
        """A digest of the settings with which this QEMU was started, and of the images that it has open now."""
        media = (each.get("inserted", {}) for each in self._ask("query-block"))
        images = [(each.get("file"), each.get("drv")) for each in media]
        model = self._ask("qom-get", path="/machine", property="type")
        described = json.dumps([model, images, *(self._started_with.get(name) for name in HARDWARE)])
        return hashlib.sha256(described.encode()).hexdigest()[:32]

    def _is_off(self) -> bool:
        if self._qemu is None or self._qemu.ended is not None or (status := self._status()) in STOPPED:
            return True
        if status != "running":  # A paused guest cannot react to its power button.
            self._ask("system_wakeup" if status == "suspended" else "cont")
        self._ask("system_powerdown")  # Again and again: a guest that boots does not hear it.
        return False

    @property
    def _may_travel(self) -> bool:
        return self.number("MigrationTimeout") > 0 and not self.resource.providers("Physical Disk")

    def _status(self) -> str:
        return str(self._ask("query-status")["status"])

    def _ask(self, command: str, **arguments: object) -> Any:
        return ask_qemu(own_run_folder(self.resource), command, **arguments)


def _model(values: Values) -> str:
    return str(values["Machine"]) or ("q35" if platform.machine() == "x86_64" else "virt")


def _missing_bridges(values: Values) -> list[str]:
    return sorted({each.partition("=")[0] for each in items(values, "Bridges")} - {x.name for x in rtnetlink.links()})


def _format_problems(disks: Iterable[Path]) -> list[str]:
    return [problem for disk in disks if (problem := qemu_disks.format_problem(disk))]
