"""Lab machines: simulated hosts made of Linux namespaces, their network, and fault injection.

A machine is a set of namespaces (network, PID, mount, UTS, IPC) that a *holder* process keeps alive. The namespaces are
unnamed, so nothing can be left behind in /run or in the caller's network. A machine's network interface is one end of a
veth pair. The other end is a port of a bridge in a separate namespace, the *switch*. With two networks, each machine
has two interfaces, there are two bridges, and the client is on the first.

A crash takes the switch port down and kills PID 1, after which the kernel kills every process on the machine. The data
directory is on the caller's disk and survives.

Every holder has a *lifeline*: a pipe whose other end only the lab holds. However the lab exits, even by SIGKILL, the
pipes close and the holders exit, taking all other processes with them. Use the lab from one thread that lives as long
as the lab: the process that waits outside a machine for a program is killed when the thread that started it exits.

Requires iproute2, util-linux, and root or a user namespace in which the caller is root.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, ClassVar, Final, Literal, Protocol

from clussvc.system.host.distribution import detect
from clussvc.system.process.procfs import all_processes, environment_of, stat_fields
from cluster_cli.lab import drops, private_dirs, slow_disks
from cluster_cli.lab.cgroups import remove_groups
from cluster_cli.lab.frozen_disks import discard_suspended_disks
from cluster_cli.lab.probe import LIMIT_MS, Attempt, read_attempts, settled

REPOSITORY: Final = Path(__file__).resolve().parents[2]
NODE_INIT: Final = Path(__file__).with_name("node_init.py")
NEEDED_PROGRAMS: Final = ("ip", "bridge", "nsenter", "unshare", "setpriv", "mount")
NETWORK: Final = "10.77.0"
OTHER_NETWORK: Final = "10.78.0"
"""Prefix of the optional second network."""
OTHER_NETWORK_6: Final = "fd77:78:"
"""Prefix of the second network if it uses IPv6."""
PREFIX: Final = 24
PREFIX_6: Final = 64
CLIENT_NUMBER: Final = 90
CLIENT_ADDRESS: Final = f"{NETWORK}.{10 + CLIENT_NUMBER}"
CLIENT_PORT: Final = "pc"
VIP: Final = f"{NETWORK}.200"
START_TIMEOUT_S: Final = 20.0
"""Timeout for a holder to start. It normally takes some tens of milliseconds."""
COMMAND_TIMEOUT_S: Final = 90.0
RUN_ID: Final = f"{os.getpid()}-{time.monotonic_ns()}"
"""Identifier of this run, set in the environment of every process that it starts."""
LOG_TAIL_LINES: Final = 25


class LabError(Exception):
    """A failure of the lab itself. The message names what is missing."""


class WaitTimeout(AssertionError):
    """A condition did not become true in time. Unlike a failed check, this can be the fault of a busy host."""


def eventually(predicate: Callable[[], object], what: str, *, timeout_s: float = 30.0) -> None:
    """Poll until ``predicate`` is true. On timeout, raise a WaitTimeout that names the condition ``what``."""
    deadline_s, polled_s = time.monotonic() + timeout_s, time.monotonic()
    while not predicate():
        if time.monotonic() > deadline_s:
            raise WaitTimeout(f"timed out after {timeout_s:g} s waiting until {what}")
        # Poll an expensive predicate less often, or it takes processor time from the work being waited for.
        time.sleep(min(max(0.05, 3 * (time.monotonic() - polled_s)), 0.3))
        polled_s = time.monotonic()


def missing_programs() -> list[str]:
    """Return the programs that the lab needs and that are not installed."""
    return [program for program in NEEDED_PROGRAMS if shutil.which(program) is None]


def require_programs(**packages: str) -> None:
    """Raise LabError unless these programs, each given with its package, are installed."""
    if missing := [program for program in packages if shutil.which(program) is None]:
        command = detect().install_command(*dict.fromkeys(packages[program] for program in missing))
        raise LabError(f"missing programs: {', '.join(missing)}; install them with '{command}'")


@dataclass(frozen=True, slots=True, kw_only=True)
class Process:
    """A process on a machine. ``pid`` is its id on the host."""

    pid: int
    argv: tuple[str, ...]

    def runs(self, module: str) -> bool:
        """Return whether this is ``python -m module``, or a child forked from it without an exec."""
        return module in self.argv

    def is_ours(self) -> bool:
        """Return whether this run of the lab started the process.

        Its namespace does not prove that, because the kernel reuses namespace ids, possibly for another run.
        """
        return f"LAB_OF={RUN_ID}".encode() in environment_of(self.pid)


class Holder:
    """A process that keeps namespaces alive until its lifeline closes."""

    def __init__(self, options: Sequence[str], program: Sequence[str], log: Path) -> None:
        with log.open("ab") as errors:
            self._unshare = subprocess.Popen(
                ["unshare", *options, *program],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                env=environment(),
            )
        assert self._unshare.stdin is not None and self._unshare.stdout is not None
        if "--fork" not in options:
            # The program is cat(1) in this case. Its echo proves that the new namespaces exist.
            self._unshare.stdin.write(b"ready\n")
            self._unshare.stdin.flush()
        ready, _, _ = select.select([self._unshare.stdout], [], [], START_TIMEOUT_S)
        if not ready or self._unshare.stdout.readline() != b"ready\n":
            self.stop()
            raise LabError(
                f"cannot create the namespaces of a machine ({log.read_text(errors='replace').strip()[-400:]}); run "
                "as root or under 'unshare --user --map-root-user'"
            )
        self.pid = children_of(self._unshare.pid)[0] if "--fork" in options else self._unshare.pid
        self.pid_namespace = os.readlink(f"/proc/{self.pid}/ns/pid")
        self.namespaces = {os.readlink(f"/proc/{self.pid}/ns/net")}
        if "--fork" in options:
            self.namespaces.add(self.pid_namespace)

    @property
    def is_running(self) -> bool:
        return self._unshare.poll() is None

    def enter(self, *words: str) -> list[str]:
        """Return the command line that runs a command in the holder's network namespace."""
        return ["nsenter", "-t", str(self.pid), "-n", "--", *words]

    def run(self, *words: str, script: str = "") -> subprocess.CompletedProcess[str]:
        """Run a short command in the holder's network namespace, with a script as its input."""
        return subprocess.run(
            self.enter(*words), input=script, capture_output=True, text=True, timeout=START_TIMEOUT_S, check=False
        )

    def stop(self) -> None:
        """Kill the holder and wait for it to exit, which releases its namespaces."""
        if self.is_running:
            with contextlib.suppress(ProcessLookupError, AttributeError):
                discard_suspended_disks(self.pid)
                os.kill(self.pid, signal.SIGKILL)
        for pipe in (self._unshare.stdin, self._unshare.stdout):
            if pipe is not None:
                with contextlib.suppress(OSError):
                    pipe.close()
        try:
            self._unshare.wait(START_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self._unshare.kill()
            self._unshare.wait(START_TIMEOUT_S)


class StartedProcess(Protocol):
    """The host-side parent process of a program that runs on a machine."""

    pid: int

    def poll(self) -> int | None:
        """Return the program's exit code, or None while it runs."""

    def wait(self, timeout: float | None = None) -> int:
        """Wait for the program's exit code. Raises subprocess.TimeoutExpired."""


class Node:
    """One machine of the lab, and the cluster service on it."""

    starter: ClassVar[Callable[..., StartedProcess] | None] = None
    """Optional function that starts the ``clussvc`` program. The tests set one that uses less CPU time."""

    def __init__(self, lab: Lab, number: int, subnet: str = NETWORK, directory_name: str = "") -> None:
        self._lab = lab
        self.number = number
        self.name = f"NODE{number}"
        self.address = f"{subnet}.{10 + number}"
        other = f"{OTHER_NETWORK_6}:{10 + number}" if lab.ipv6 else f"{OTHER_NETWORK}.{10 + number}"
        self.network_addresses = (self.address, other)[: lab.networks]
        """The machine's address on each network."""
        self.configured_addresses = self.network_addresses[::-1] if lab.ipv6 else self.network_addresses
        """The addresses in the order of the node configuration file, IPv6 first."""
        self.directory = lab.directory / (directory_name or f"n{number}")
        self.directory.mkdir(parents=True, exist_ok=True)
        self.config = self.directory / "node.toml"
        self.data = self.directory / "data"
        self.socket = self.directory / "admin.sock"
        self.log = self.directory / "service.out"
        self.release: Path | None = None
        """Directory of the release that this machine runs, or None for this checkout."""
        self.holder: Holder | None = None
        self._services: list[StartedProcess] = []

    @property
    def paths(self) -> tuple[str, ...]:
        """Path options for ``clussvc create`` and ``join``. Empty if the machine has its own /etc and /var."""
        if self._lab.own_files:
            return ()
        return "--config", str(self.config), "--data", str(self.data), "--socket", str(self.socket)

    @property
    def port(self) -> str:
        """The machine's switch port on the first network."""
        return self.ports[0]

    @property
    def ports(self) -> tuple[str, ...]:
        """The machine's switch port on each network."""
        return (f"p{self.number}", f"q{self.number}")[: len(self.network_addresses)]

    def _on(self, network: int | None) -> tuple[str, ...]:
        if network is not None and network >= len(self.ports):
            raise LabError(f"{self.name} is not on network {network + 1}")
        return self.ports if network is None else (self.ports[network],)

    # --- the machine ------------------------------------------------------------------------------------------------

    @property
    def up(self) -> bool:
        """Whether the machine is powered on."""
        return self.holder is not None and self.holder.is_running

    def boot(self) -> None:
        """Power the machine on. Only its PID 1 runs afterwards."""
        assert not self.up, f"{self.name} is already running"
        remove_groups(self.directory)  # A real machine has no leftover control groups after a boot.
        self.holder = Holder(
            (
                *("--net", "--pid", "--fork", "--mount", "--uts", "--ipc"),
                *("--kill-child=SIGKILL", "--mount-proc", "--propagation=private"),
            ),
            (sys.executable, "-IS", str(NODE_INIT), self.name),
            self.directory / "init.out",
        )
        for network, (port, address) in enumerate(zip(self.ports, self.network_addresses, strict=True)):
            mac = f"02:77:00:00:{network:02x}:{self.number:02x}"
            self._lab.plug(port, self.holder, address=address, mac=mac, network=network)
        if self._lab.own_files:
            self._mount("sh", "-c", private_dirs.boot_script(self.directory))
        elif self._has_slow_disk:
            self._mount(*private_dirs.overlay_command(self.directory, "etc"))

    def _mount(self, *words: str) -> None:
        if (completed := self.run(*words)).returncode:
            raise LabError(
                f"{self.name} cannot mount its private /etc and /var as overlays: {completed.stderr.strip()}"
            )

    def crash(self) -> None:
        """Simulate a power failure: unplug the machine and kill all its processes at once."""
        self._assert_up()
        assert self.holder is not None
        self._lab.switch_ip(*(f"link set {port} down" for port in self.ports))
        discard_suspended_disks(self.holder.pid)
        os.kill(self.holder.pid, signal.SIGKILL)
        # PID 1 cannot exit until nsenter(1) has reaped the service, and nsenter is paused if the service was paused.
        self._wake_services()
        self.holder.stop()
        self._forget_services()
        # The kernel removes the interface some time after the machine is gone, but the next boot needs the port.
        for port in self.ports:
            self._lab.switch_ip(f"link del {port}", check=False)

    def cut(self, network: int | None = None) -> None:
        """Unplug the cable of one network (0 or 1) or of all. The machine sees its link go down."""
        self._assert_up()
        self._lab.switch_ip(*(f"link set {port} down" for port in self._on(network)))

    def mute(self, network: int | None = None) -> None:
        """Drop all traffic from and to the machine at the switch. The machine's link stays up."""
        self._assert_up()
        for port in self._on(network):
            self._lab.on_switch("bridge", "link", "set", "dev", port, "state", "0")

    @property
    def _has_slow_disk(self) -> bool:
        return self._lab.slow_disks and self in self._lab.nodes

    def slow_disk(self, delay_ms: int) -> None:
        """Delay every sync on the machine until ``heal``. The lab must have been created with ``slow_disks``."""
        if not self._has_slow_disk:
            raise LabError(f"the disk of {self.name} cannot be slowed; use a node of a lab made by 'script/lab up'")
        slow_disks.set_delay(self.directory, delay_ms)

    def heal(self, network: int | None = None) -> None:
        """Undo ``cut``, ``mute``, every ``Lab.drop`` that names the machine, and without a network ``slow_disk``."""
        self._lab.stop_dropping(self._on(network))
        if network is None and self._has_slow_disk:
            self.slow_disk(0)
        if not self.up:
            return
        self._lab.switch_ip(*(f"link set {port} up" for port in self._on(network)))
        for port in self._on(network):
            self._forward(port)

    def _forward(self, port: str) -> None:
        """Enable forwarding on a port. The bridge refuses until the kernel sees the carrier, up to a second later."""
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while True:
            try:
                return self._lab.on_switch("bridge", "link", "set", "dev", port, "state", "3")
            except subprocess.CalledProcessError:
                if time.monotonic() >= deadline_s:
                    raise
                time.sleep(0.05)

    def enter(self, *words: str) -> list[str]:
        """Return the command line that runs a command on the machine."""
        self._assert_up()
        assert self.holder is not None
        # nsenter(1) stays on the host, and pauses when its child is paused. Without the parent-death signal, a paused
        # nsenter would outlive a lab that was killed.
        bound = ("setpriv", "--pdeathsig", "KILL", "--")
        return [*bound, "nsenter", "-t", str(self.holder.pid), "-n", "-p", "-m", "-u", "-i", "--", *words]

    def _assert_up(self) -> None:
        assert self.up, f"{self.name} is switched off"

    def run(self, *words: str, timeout_s: float = COMMAND_TIMEOUT_S) -> subprocess.CompletedProcess[str]:
        """Run a command on the machine and wait for it."""
        return subprocess.run(
            self.enter(*words),
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
            env=environment(**self._programs),
        )

    @property
    def _programs(self) -> dict[str, str]:
        path = os.pathsep.join(filter(None, (str(self.release), os.environ.get("PYTHONPATH"))))
        return {} if self.release is None else {"PYTHONPATH": path}

    def addresses(self) -> list[str]:
        """Return the IPv4 addresses of eth0."""
        shown = self.run("ip", "-4", "-o", "address", "show", "dev", "eth0")
        return [line.split()[3].split("/")[0] for line in shown.stdout.splitlines()]

    def processes(self) -> list[Process]:
        """Return the machine's processes, except PID 1 and zombies."""
        if self.holder is None or not self.up:
            return []
        # Host processes such as nsenter(1) share the network namespace, so select by PID namespace.
        inside = frozenset({self.holder.pid_namespace})
        return [one for one in processes_in(inside) if one.pid != self.holder.pid]

    def freeze(self) -> None:
        """Pause every process of the machine. Its kernel keeps running."""
        # The second pass catches processes that were being started during the first.
        for _ in range(2):
            signal_all(self.processes(), signal.SIGSTOP)

    def thaw(self) -> None:
        """Undo ``freeze`` or ``freeze_service``."""
        signal_all(self.processes(), signal.SIGCONT)
        self._wake_services()

    def _wake_services(self) -> None:
        """Resume the nsenter(1) processes, which stop themselves when their child is stopped."""
        for service in self._services:
            with contextlib.suppress(ProcessLookupError):
                os.kill(service.pid, signal.SIGCONT)

    # --- the cluster service ----------------------------------------------------------------------------------------

    def start_service(self, *switches: str) -> None:
        """Start ``clussvc run`` with these switches, without waiting."""
        with self.log.open("ab") as log:
            self._services.append(self._start(("run", *self.paths[:2], *switches), log))

    def clussvc(self, *words: str) -> None:
        """Run ``clussvc`` and wait for it. If it fails, raise an AssertionError with its output."""
        with tempfile.TemporaryFile() as output:
            if self._start(words, output).wait(COMMAND_TIMEOUT_S):
                output.seek(0)
                raise AssertionError(f"on {self.name}: clussvc {words[0]} failed: {os.fsdecode(output.read())}")

    def _start(self, words: Sequence[str], output: IO[bytes]) -> StartedProcess:
        """Start ``clussvc`` on the machine as a session leader, as systemd does."""
        self._assert_up()
        assert self.holder is not None
        # A forked service would not load the library that slows the disk.
        if Node.starter is not None and not self._has_slow_disk:
            variables = environment(**self._programs)
            return Node.starter(
                words, output=output, machine=self.holder.pid, environment=variables, release=self.release
            )
        return subprocess.Popen(
            self.enter("setsid", sys.executable, "-m", "clussvc.service.main", *words),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            cwd="/",
            env=environment(**self._programs),
            start_new_session=True,
        )

    def service(self) -> int | None:
        """Return the process id of the service, or None if it is not running."""
        for nsenter in self._services:
            if nsenter.poll() is None and (children := children_of(nsenter.pid)):
                return children[0]
        return None

    @property
    def service_exited(self) -> bool:
        """Whether every service process that was started has exited."""
        return all(service.poll() is not None for service in self._services)

    def monitors(self) -> list[int]:
        """Return the process ids of the resource monitors."""
        return [one.pid for one in self.processes() if one.runs("clussvc.service.monitor_main")]

    def freeze_service(self) -> None:
        """Pause only the service process. Its monitors keep running."""
        os.kill(self._running(self.service()), signal.SIGSTOP)

    def kill_service(self) -> None:
        """Kill only the service process."""
        os.kill(self._running(self.service()), signal.SIGKILL)

    def kill_monitor(self) -> None:
        """Kill the resource monitor."""
        monitors = self.monitors()
        assert monitors, f"{self.name} runs no resource monitor"
        os.kill(monitors[0], signal.SIGKILL)

    def stop_service(self) -> None:
        """Request a clean stop of the service (SIGTERM), without waiting."""
        os.kill(self._running(self.service()), signal.SIGTERM)

    def wait_service_exit(self, timeout_s: float = 60.0) -> None:
        """Wait until every service process that was started has exited, including one that is still starting."""
        self._forget_services(timeout_s)

    def cluster(self, *words: str, timeout_s: float = COMMAND_TIMEOUT_S) -> subprocess.CompletedProcess[str]:
        """Run the ``cluster`` program in a new process, connected to this node's socket."""
        return subprocess.run(
            [sys.executable, "-m", "cluster_cli.main", *words],
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
            cwd="/",
            env=environment(CLUSSVC_SOCKET=str(self.socket), CLUSSVC_CONFIG=str(self.config), **self._programs),
        )

    def tail(self) -> str:
        """Return the last lines of the service's output: its log lines and any other errors."""
        lines = self.log.read_text(errors="replace").splitlines() if self.log.exists() else ["(nothing)"]
        return "\n".join([f"--- {self.log}", *lines[-LOG_TAIL_LINES:]])

    def _running(self, pid: int | None) -> int:
        assert pid is not None, f"the service is not running on {self.name}; its log ends with:\n{self.tail()}"
        return pid

    def _forget_services(self, timeout_s: float = START_TIMEOUT_S) -> None:
        for service in self._services:
            with contextlib.suppress(ProcessLookupError):
                os.kill(service.pid, signal.SIGCONT)
            try:
                service.wait(timeout_s)
            except subprocess.TimeoutExpired:
                raise WaitTimeout(f"the service of {self.name} did not exit\n{self.tail()}") from None
        self._services.clear()


class Client(Node):
    """The machine from which the cluster's services are used. It is only on the first network."""

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, CLIENT_NUMBER, directory_name="client")
        self.name = "client"
        self.network_addresses = self.configured_addresses = (self.address,)

    @property
    def ports(self) -> tuple[str, ...]:
        return (CLIENT_PORT,)

    @property
    def network(self) -> Holder:
        """The holder of its network namespace."""
        self._assert_up()
        assert self.holder is not None
        return self.holder


Endpoint = Node | Literal["client", "any"]
"""One end of a faulty link. ``any`` is every other machine, including the client."""


class Probe:
    """Handle of the program on the client machine that continuously requests ``/whoami``."""

    def __init__(self, lab: Lab, address: str, port: int, rate_hz: int, limit_ms: int, machine: Holder) -> None:
        self.path = lab.directory / f"probe-{time.monotonic_ns()}.jsonl"
        self._process = subprocess.Popen(
            machine.enter(
                *(sys.executable, "-m", "cluster_cli.lab.probe", "--address", address, "--port", str(port)),
                *("--rate", str(rate_hz), "--limit-ms", str(limit_ms), "--output", str(self.path)),
            ),
            stdin=subprocess.PIPE,
            cwd=REPOSITORY,
            env=environment(),
        )

    def attempts(self) -> list[Attempt]:
        """Return all attempts so far."""
        return read_attempts(self.path)

    def wait_answered(self, *, since_s: float, answers: int = 5, timeout_s: float = 60.0) -> None:
        """Wait until ``answers`` consecutive attempts, all started after ``since_s``, have succeeded."""
        eventually(
            lambda: settled(self.attempts(), since_s=since_s, answers=answers),
            f"the client gets {answers} consecutive responses",
            timeout_s=timeout_s,
        )

    def stop(self) -> list[Attempt]:
        """Stop the probe and return all its attempts."""
        if self._process.poll() is None:
            self._process.terminate()
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(START_TIMEOUT_S)
        finally:
            self._process.kill()
        return self.attempts()


class Lab:
    """The machines NODE1, NODE2, ... and a client, connected by a switch. Use it in a ``with`` statement."""

    def __init__(
        self,
        *,
        directory: Path,
        nodes: int = 3,
        networks: int = 1,
        ipv6: bool = False,
        own_files: bool = False,
        slow_disks: bool = False,
    ) -> None:
        """With ``ipv6``, the second network uses IPv6. With ``own_files``, each machine has a private /etc and /var.
        ``slow_disks`` enables ``Node.slow_disk``, and needs a C compiler.
        """
        if missing := missing_programs():
            command = detect().install_command("iproute2", "util-linux")
            raise LabError(f"missing programs: {', '.join(missing)}; install them with '{command}'")
        self.directory = directory.resolve()
        self.directory.mkdir(parents=True, exist_ok=True)
        self.networks = networks
        self.ipv6 = ipv6
        self.own_files = own_files
        self.slow_disks = slow_disks
        self._percent_lost: dict[drops.Flow, int] = {}
        self._probes: list[Probe] = []
        self._seen: set[str] = set()
        self.nodes: list[Node] = []
        self.servers: list[Node] = []
        """Further machines that are never cluster nodes, such as a domain controller."""
        self.client = Client(self)
        self._holders: list[Holder] = []
        try:
            self._switch = self.add_machine("switch")
            self.switch_ip("link set lo up")
            for bridge in self.bridges:
                self.add_bridge(bridge)
            self.nodes = [Node(self, number, self._subnet_of(number)) for number in range(1, nodes + 1)]
            self._prepare_files()
            for machine in (self.client, *self.nodes):
                machine.boot()
        except BaseException:
            self.close()
            raise

    @property
    def machines(self) -> list[Node]:
        """The nodes, the servers and the client."""
        return [*self.nodes, *self.servers, self.client]

    @property
    def bridges(self) -> list[str]:
        """The bridge of each network."""
        return [f"br{network}" for network in range(self.networks)]

    def add_bridge(self, name: str) -> None:
        """Add a bridge to the switch."""
        self.switch_ip(
            f"link add {name} type bridge stp_state 0 forward_delay 0 mcast_snooping 0", f"link set {name} up"
        )

    def _subnet_of(self, number: int) -> str:
        """Return the first three bytes of a node's address."""
        return NETWORK

    def _bridge_for(self, address: str, network: int) -> str:
        return f"br{network}"

    def _routed_addresses(self, address: str) -> tuple[str, ...]:
        """Return the source addresses with which the packets of the machine at ``address`` cross a router."""
        return ()

    def _prepare_files(self) -> None:
        if self.slow_disks:
            slow_disks.install([node.directory for node in self.nodes])
        if not self.own_files:
            return
        if private := private_dirs.hidden_by_overlay(self.directory):
            raise LabError(f"the lab's directory cannot be in {private}, which is private to each machine; use /tmp")
        hosts = {node.name: node.address for node in self.nodes}
        for node in self.nodes:
            private_dirs.prepare(node.directory, node.name, hosts)
        private_dirs.prepare(self.client.directory, self.client.name, hosts | {self.client.name: self.client.address})

    def __enter__(self) -> Lab:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __getitem__(self, number: int) -> Node:
        """Return the node with this number, counted from 1."""
        return self.nodes[number - 1]

    def named(self, name: str) -> Node:
        """Return the node with this name."""
        return next(node for node in self.nodes if node.name == name)

    def probe(
        self,
        *,
        address: str = VIP,
        port: int = 80,
        rate_hz: int = 20,
        limit_ms: int = LIMIT_MS,
        machine: Holder | None = None,
    ) -> Probe:
        """Start a probe on a machine from ``add_machine``, or by default on the client."""
        probe = Probe(self, address, port, rate_hz, limit_ms, machine or self.client.network)
        self._probes.append(probe)
        return probe

    def enter_client(self, *words: str) -> list[str]:
        """Return the command line that runs a command on the client machine.

        Without ``own_files``, the command enters only its network. It then keeps the caller's working directory, and
        gets the caller's signals.
        """
        return self.client.enter(*words) if self.own_files else self.client.network.enter(*words)

    def plug(self, port: str, holder: Holder, *, address: str, mac: str, network: int = 0) -> None:
        """Connect a machine to the switch, with the same MAC address at every boot."""
        self._seen |= holder.namespaces
        self.switch_ip(
            f"link add {port} type veth peer name eth{network} address {mac} netns {holder.pid}",
            f"link set {port} master {self._bridge_for(address, network)} up",
        )
        self.holder_ip(
            holder,
            "link set lo up",
            f"address add {address}/{PREFIX_6} dev eth{network} nodad"
            if ":" in address
            else f"address add {address}/{PREFIX} dev eth{network}",
            f"link set eth{network} up",
        )

    def switch_ip(self, *lines: str, check: bool = True) -> None:
        """Run ip(8) commands on the switch."""
        self.holder_ip(self._switch, *lines, check=check)

    def enable_igmp_snooping(self) -> None:
        """Enable IGMP snooping and the IGMP querier on the bridge."""
        self.switch_ip(
            "link set br0 type bridge mcast_snooping 1 mcast_querier 1 mcast_query_interval 200"
            " mcast_query_response_interval 100 mcast_startup_query_interval 50"
        )

    def multicast_members(self, group: str) -> set[str]:
        """Return the switch ports that have members of a multicast group."""
        shown = self._switch.run("bridge", "mdb", "show", "dev", "br0")
        shown.check_returncode()
        lines = [line.split() for line in shown.stdout.splitlines() if group in line.split()]
        return {words[words.index("port") + 1] for words in lines}

    def holder_ip(self, holder: Holder, *lines: str, check: bool = True) -> None:
        """Run ip(8) commands on a machine, such as one from ``add_machine``."""
        completed = holder.run("ip", "-batch", "-", script="\n".join(lines) + "\n")
        if check and completed.returncode:
            raise LabError(f"ip(8) failed: {completed.stderr.strip()} (commands: {'; '.join(lines)})")

    def client_ip(self, *lines: str) -> None:
        """Run ip(8) commands on the client."""
        self.node_ip(self.client, *lines)

    def node_ip(self, node: Node, *lines: str) -> None:
        """Run ip(8) commands on a node."""
        assert node.holder is not None
        self.holder_ip(node.holder, *lines)

    def split(self, *nodes: Node) -> None:
        """Partition the network: move these nodes to a separate bridge, away from the others and the client. All links
        stay up.
        """
        for node in nodes:
            node._assert_up()
        self.add_bridge("split")
        self.switch_ip(*(f"link set {node.port} master split" for node in nodes))

    def unsplit(self, *nodes: Node) -> None:
        """Undo ``split``."""
        self.switch_ip(*(f"link set {node.port} master {self._bridge_for(node.address, 0)}" for node in nodes))
        self.switch_ip("link del split")

    def drop(
        self,
        *links: tuple[Endpoint, Endpoint],
        both: bool = False,
        only: str | None = None,
        percent: int = 100,
        network: int | None = None,
    ) -> None:
        """Drop the IP packets of these links, each given as (sender, receiver), until one of its nodes is healed.

        All links fail at the same moment. ``both`` adds the opposite directions, and ``only`` is a key of
        ``drops.KINDS``. A fault survives a reboot.
        """
        percent_lost = dict(self._percent_lost)
        for sender, receiver in (*links, *(link[::-1] for link in links if both)):
            if sender is receiver or not (isinstance(sender, Node) or isinstance(receiver, Node)):
                raise LabError("a link needs two different ends, and one of them must be a node")
            address = sender.address if isinstance(sender, Node) else CLIENT_ADDRESS
            routed_from = () if "any" in (sender, receiver) else self._routed_addresses(address)
            for source, target in itertools.product(_ports(sender, network), _ports(receiver, network)):
                percent_lost[drops.Flow(source=source, target=target, only=only, routed_from=routed_from)] = percent
        self._set_drops(percent_lost)

    def stop_dropping(self, ports: Iterable[str]) -> None:
        """Undo every ``drop`` that names one of these switch ports."""
        healed = set(ports)
        self._set_drops(
            {flow: percent for flow, percent in self._percent_lost.items() if not healed & {flow.source, flow.target}}
        )

    def partial_faults(self) -> Iterator[str]:
        """Describe the active faults of ``drop`` and ``slow_disk``."""
        names: dict[str | None, str] = {None: "any"}
        for node in (*self.nodes, *self.servers):
            for network, port in enumerate(node.ports, 1):
                names[port] = f"{node.name} (network {network})" if self.networks > 1 else node.name
        for flow, percent in self._percent_lost.items():
            sender, receiver = (names.get(port, "client") for port in (flow.source, flow.target))
            yield f"drop: {percent}% of {flow.only or 'all'} packets from {sender} to {receiver}"
        for node in self.nodes if self.slow_disks else ():
            if delay_ms := slow_disks.get_delay_ms(node.directory):
                yield f"slow-disk: {delay_ms} ms on {node.name}"

    def _set_drops(self, percent_lost: dict[drops.Flow, int]) -> None:
        if percent_lost == self._percent_lost:
            return
        require_programs(nft="nftables")
        completed = self._switch.run("nft", "-f", "-", script=drops.ruleset(percent_lost))
        if completed.returncode:
            raise LabError(f"nft(8) failed; the kernel needs nftables for bridges: {completed.stderr.strip()}")
        self._percent_lost = percent_lost

    def on_switch(self, *words: str) -> None:
        """Run a command on the switch."""
        subprocess.run(self._switch.enter(*words), check=True, timeout=START_TIMEOUT_S)

    def close(self) -> None:
        """Shut the lab down. Raises LabError if any of its processes remains."""
        for probe in self._probes:
            probe.stop()
        for node in self.machines:
            if node.holder is not None:
                node.holder.stop()
                node._forget_services()
        for holder in self._holders:
            holder.stop()
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while left := [one for one in processes_in(frozenset(self._seen)) if one.is_ours()]:
            if time.monotonic() > deadline_s:
                raise LabError(f"processes of the lab are still running: {left}")
            time.sleep(0.02)
        remove_groups(self.directory)

    def add_machine(self, name: str) -> Holder:
        """Create a network namespace for an additional machine. It lasts until the lab is closed."""
        holder = Holder(("--net",), ("cat",), self.directory / f"{name}.out")
        self._holders.append(holder)
        self._seen |= holder.namespaces
        return holder


def _ports(endpoint: Endpoint, network: int | None) -> Sequence[str | None]:
    if isinstance(endpoint, Node):
        return endpoint._on(network)
    return (CLIENT_PORT,) if endpoint == "client" else (None,)


def environment(**more: str) -> dict[str, str]:
    """Return the environment for programs under test, without inherited CLUSSVC_ variables of another cluster."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("CLUSSVC_")}
    return {**kept, "LAB_OF": RUN_ID, **more}


def children_of(parent: int) -> list[int]:
    """Return the children of a process, except zombies."""
    found = []
    for pid in all_processes():
        with contextlib.suppress(OSError):
            state, ppid = stat_fields(pid)[:2]
            if int(ppid) == parent and state not in (b"Z", b"X"):
                found.append(pid)
    return found


def processes_in(namespaces: frozenset[str]) -> list[Process]:
    """Return the processes in any of these network or PID namespaces, except zombies."""
    found = []
    for pid in all_processes():
        with contextlib.suppress(OSError):
            mine = {os.readlink(f"/proc/{pid}/ns/net"), os.readlink(f"/proc/{pid}/ns/pid")}
            words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
            if mine & namespaces and words != [b""]:
                found.append(Process(pid=pid, argv=tuple(os.fsdecode(word) for word in words if word)))
    return found


def signal_all(processes: Sequence[Process], number: signal.Signals) -> None:
    """Send a signal to each of the processes that still exists."""
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, number)
