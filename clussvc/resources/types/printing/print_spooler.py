"""Print Spooler resource type: a CUPS print server at the address of the group.

Its queues, their drivers (PPD files) and the waiting jobs are on the group's disk. Each change is written at once; by
default CUPS would wait half a minute. Queues are therefore created only once, with the CUPS tools, through the socket
in that directory. Network clients can print, but cannot administer the server.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import stat
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.security.access_lists import mistyped_network
from clussvc.plugin.sdk import apparmor
from clussvc.plugin.sdk.change_checks import opening
from clussvc.plugin.sdk.paths import addresses, data_directory, link_from_disk, require_root_only, runtime_directory
from clussvc.plugin.sdk.server import ServerType, Values, check_single_line, items, with_port
from clussvc.plugin.sdk.server_checks import missing_directory, rejection
from clussvc.plugin.sdk.sockets.tcp_check import first_reply
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.printing.cups_backends import unconnected_queues
from clussvc.state.hooks.results import HostNeeds, HostServer, OpenPort, Verdict
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath

SOCKET: Final = "cups.sock"
QUERY_TIMEOUT_S: Final = 10.0
DIRECTORIES: Final = {
    "ServerRoot": "settings",
    "RequestRoot": "jobs",
    "TempDir": "tmp",
    "CacheDir": "cache",
}


def _clear_cache_of_links(cache: GuardedPath) -> None:
    """Remove the links and FIFOs that a filter has left in the cache, which cupsd reads as root at its start."""
    for path, status in list(cache.descendants()):
        if not stat.S_ISREG(status.st_mode) and not stat.S_ISDIR(status.st_mode):
            path.unlink(missing_ok=True)


class PrintSpooler(ServerType):
    """A CUPS server that moves with its group."""

    claimed: ClassVar = {"DefaultSpoolDirectory": "directory"}
    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Print Spooler",
        description="A print server (CUPS) whose queues, drivers and waiting jobs move with the group.",
        private=(
            PropertyInfo(
                name="DefaultSpoolDirectory",
                kind="S",
                default="spool",
                doc="The directory for all of its data: absolute, or relative to the mount point of the disk on "
                "which the resource depends.",
                syntax="path",
                locates_data=True,
            ),
            PropertyInfo(name="Port", kind="D", default=631, minimum=1, maximum=65_535, doc="The TCP port."),
            PropertyInfo(
                name="Clients", kind="M", default=(), doc="Networks that may print. If empty, the node's own networks."
            ),
            PropertyInfo(
                name="JobCompletionTimeout",
                kind="D",
                default=160,
                maximum=3_600,
                doc="Seconds that a move waits for jobs that are printing. After that they restart.",
                unit="s",
            ),
            PropertyInfo(name="Settings", kind="M", default=(), doc="Further lines of cupsd.conf.", syntax="text"),
        ),
        required_dependencies=("IP Address",),
        claims=(ExclusiveClaim(kind="port", properties=("Port",)),),
        version=3,
    )
    processes_only = True
    programs: ClassVar[Mapping[str, str]] = {"cupsd": "cups", "lpstat": "cups-client"}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check that the values can be written into the configuration."""
        problems = check_single_line(values, "DefaultSpoolDirectory", "Settings")
        try:
            _clients(values)
        except ValueError as error:
            problems.append(f"Clients: {error}; write networks such as 192.0.2.0/24")
        return problems

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Refuse to drop the list of clients, and mistyped networks."""
        before, after = items(change.old_stored, "Clients"), items(change.new.stored, "Clients")
        is_blank = change.new.stored.get("Clients") and "Clients" in change.changed
        if not after and (before or is_blank):
            return [opening("Clients", "without it, all local networks could print; name them, or 127.0.0.1 for none")]
        problems = [problem for client in after if client not in before and (problem := mistyped_network(client))]
        return [opening("Clients", problem) for problem in problems]

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the port, and the machine's own server. ``ready`` checks its AppArmor profile."""
        server = HostServer(name="CUPS", units=("cups.service",), programs=("cupsd",))
        return HostNeeds(server=server, ports=(OpenPort(resource.number("Port")),))

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that CUPS is installed, that its port is free, and that AppArmor lets it use its files."""
        denial = _denial(GuardedPath(str(values["DefaultSpoolDirectory"])), apparmor.ANY_RUNTIME_DIRECTORY)
        return [*super().ready(values), *filter(None, [denial])]

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Run ``cupsd -t``."""
        for name in DIRECTORIES.values():
            (trial.folder / name).mkdir()
        settings = trial.write("cupsd.conf", _settings(values, ["127.0.0.1"], trial.folder))
        files = trial.write("cups-files.conf", _files(trial.folder, trial.folder))
        done = trial.run(["cupsd", "-t", "-c", str(settings), "-s", str(files)], environment={"LC_ALL": "C"})
        # Newer versions of CUPS report an unknown directive, but succeed.
        if done.status or "Unknown directive" in done.output:
            return rejection(trial, "CUPS", re.sub(r' on line \d+( of \S+)?|".*" is OK\.', "", done.output))
        return missing_directory(trial, "DefaultSpoolDirectory", str(values["DefaultSpoolDirectory"]), is_created=True)

    def start(self) -> None:
        """Write the configuration and start cupsd."""
        directory = data_directory(self.resource, self.text("DefaultSpoolDirectory"), mode=0o755)
        # cupsd itself makes TempDir and CacheDir writable for its filters.
        for path in (directory, directory / DIRECTORIES["ServerRoot"], directory / DIRECTORIES["RequestRoot"]):
            require_root_only("DefaultSpoolDirectory", path)
        runtime = runtime_directory(self.resource)
        if denial := _denial(directory, runtime):
            raise ClusterError("not-ready", denial)
        runtime.chmod(0o755)  # Filters and backends run as another user, and connect to the socket.
        for name in DIRECTORIES.values():
            (directory / name).mkdir(exist_ok=True)
        _clear_cache_of_links(directory / DIRECTORIES["CacheDir"])
        with contextlib.suppress(OSError):  # CUPS creates its TLS certificate there, but can print without one.
            (directory / "settings/ssl").mkdir(0o700, exist_ok=True)
        link_from_disk(self.resource, directory / SOCKET, self._socket)
        settings, files = runtime / "cupsd.conf", runtime / "cups-files.conf"
        write_atomically(
            settings, _settings(self.values, addresses(self.resource, or_local=True), runtime).encode(), mode=0o640
        )
        write_atomically(files, _files(directory, runtime).encode(), mode=0o640)
        self.resource.start_process(["cupsd", "-f", "-c", str(settings), "-s", str(files)])

    def health_check(self) -> bool:
        """Check that the server replies at the clients' address. A refusal counts as a reply."""
        reply = first_reply(self.address, self.number("Port"), b"OPTIONS * HTTP/1.0\r\n\r\n", QUERY_TIMEOUT_S)
        return reply.startswith(b"HTTP/")

    def prepare_offline(self) -> None:
        """Wait for the jobs that are printing, so that no page is printed twice."""
        self.resource.wait_until(self._is_idle, limit_ms=1000 * self.number("JobCompletionTimeout"), every_ms=500)

    def _is_idle(self) -> bool:
        """Return whether no job is printing. One that is still connecting to its printer has printed nothing."""
        listed = self.resource.run(["lpstat", "-h", str(self._socket), "-p"], environment={"LC_ALL": "C"})
        printing = set(re.findall(r"^printer (\S+) now printing ", listed.output, re.MULTILINE))
        return not printing or printing <= unconnected_queues(self._socket)

    @property
    def _socket(self) -> Path:
        return runtime_directory(self.resource) / SOCKET


def _denial(directory: Path, runtime: Path) -> str:
    """Return what AppArmor denies cupsd, or an empty string."""
    on_disk = [apparmor.below(directory, "{,**}", "jobs/c00001")] if directory.is_absolute() else []
    local = apparmor.in_runtime_directory(runtime, "{,cups*,printcap*,state/,state/**}", SOCKET)
    optional = replace(apparmor.for_config_checks(), example=None)
    return apparmor.denial("cupsd", [*on_disk, local, apparmor.OUTPUT_RULE, optional])


def _settings(values: Values, where: Sequence[str], runtime: Path) -> str:
    """Return the text of cupsd.conf."""
    lines = [f"Listen {with_port(address, str(values['Port']))}" for address in where]
    lines += [
        f"Listen {runtime / SOCKET}",
        "DirtyCleanInterval 0",
        "IdleExitTimeout 0",
        "Browsing No",
        "WebInterface No",
    ]
    # Accept any host name from clients. That is safe, since remote administration is denied.
    lines += [f"ServerName {where[0]}", "ServerAlias *"]
    lines += ["<Location />", "Order allow,deny", *(f"Allow {each}" for each in _clients(values) or ["@LOCAL"])]
    lines += ["</Location>", "<Location /admin>", "Order allow,deny", "</Location>"]
    return "\n".join([*lines, *items(values, "Settings"), ""])


def _files(directory: Path, runtime: Path) -> str:
    """Return the text of cups-files.conf."""
    lines = [f"{directive} {directory / name}" for directive, name in DIRECTORIES.items()]
    lines += [f"StateDir {runtime}/state", f"Printcap {runtime}/printcap", f"PageLog {directory}/page_log"]
    lines += [
        "ErrorLog stderr",
        "AccessLog /dev/null",
        "SyncOnClose Yes",
        "FatalErrors config listen",
        "SystemGroup root",
    ]
    return "\n".join([*lines, ""])


def _clients(values: Values) -> list[str]:
    """Return the networks of Clients in the notation of CUPS. Raises ValueError."""
    networks = [ipaddress.ip_network(each, strict=False) for each in items(values, "Clients")]
    return [str(one) if one.version == 4 else f"[{one.network_address}]/{one.prefixlen}" for one in networks]
