"""Print Spooler: a CUPS of its own at the address of the group.

Its queues, their drivers (PPD files) and the waiting jobs lie on the disk of the group, and each change is written at
once; left to itself CUPS would take half a minute for that. So queues are made once, with CUPS' own tools, at the
socket in that folder. Over the network clients print, and nobody administers.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

from clussvc.linux.files import write_whole
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.cups_backends import unconnected_queues
from clussvc.resources.types.places import addresses, data_folder, link_from_disk, runtime_folder
from clussvc.resources.types.server import Server, Values, items, on_one_line, with_port
from clussvc.resources.types.server_checks import missing_folder, rejection
from clussvc.resources.types.trial import Trial

SOCKET: Final = "cups.sock"
ASK_LIMIT_S: Final = 10.0
PLACES: Final = {
    "ServerRoot": "settings",
    "RequestRoot": "jobs",
    "TempDir": "tmp",
    "CacheDir": "cache",
}


class PrintSpooler(Server):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Print Spooler",
        description="A print server (CUPS) whose queues, drivers and waiting jobs follow the group.",
        private=(
            PropertyInfo(
                name="DefaultSpoolDirectory",
                kind="S",
                default="spool",
                doc="Where all that is kept: absolute, or from the mount point of the disk on which it depends.",
            ),
            PropertyInfo(name="Port", kind="D", default=631, minimum=1, maximum=65_535, doc="Where it listens."),
            PropertyInfo(
                name="Clients", kind="M", default=(), doc="Networks that may print; empty: those of the node itself."
            ),
            PropertyInfo(
                name="JobCompletionTimeout",
                kind="D",
                default=160,
                maximum=3_600,
                doc="For how many seconds a move waits for jobs that are being printed; after that they begin anew.",
            ),
            PropertyInfo(name="Settings", kind="M", default=(), doc="Further lines of cupsd.conf."),
        ),
        required_dependencies=("IP Address",),
        claims=(Claim(kind="port", properties=("Port",)),),
    )
    programs: ClassVar[Mapping[str, str]] = {"cupsd": "cups", "lpstat": "cups-client"}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Everything can be written into the settings."""
        wrong = on_one_line(values, "DefaultSpoolDirectory", "Settings")
        try:
            _clients(values)
        except ValueError as error:
            wrong.append(f"Clients: {error}; write networks such as 192.0.2.0/24")
        return wrong

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Run ``cupsd -t``."""
        for name in PLACES.values():
            (trial.folder / name).mkdir()
        settings = trial.write("cupsd.conf", _settings(values, ["127.0.0.1"], trial.folder))
        files = trial.write("cups-files.conf", _files(trial.folder, trial.folder))
        done = trial.run(["cupsd", "-t", "-c", str(settings), "-s", str(files)], environment={"LC_ALL": "C"})
        if done.status:
            return rejection(trial, "CUPS", re.sub(r" on line \d+( of \S+)?", "", done.output))
        return missing_folder(trial, "DefaultSpoolDirectory", str(values["DefaultSpoolDirectory"]), is_created=True)

    def start(self) -> None:
        """With settings that are written anew."""
        folder = data_folder(self.resource, self.text("DefaultSpoolDirectory"), mode=0o755)
        runtime = runtime_folder(self.resource)
        runtime.chmod(0o755)  # Filters and backends run as another user, and talk to the socket.
        for name in PLACES.values():
            (folder / name).mkdir(exist_ok=True)
        with contextlib.suppress(OSError):  # CUPS makes its TLS certificate there. It prints without one, too.
            (folder / "settings/ssl").mkdir(0o700, exist_ok=True)
        link_from_disk(self.resource, folder / SOCKET, self._socket)
        settings, files = runtime / "cupsd.conf", runtime / "cups-files.conf"
        write_whole(
            settings, _settings(self.values, addresses(self.resource, or_local=True), runtime).encode(), mode=0o640
        )
        write_whole(files, _files(folder, runtime).encode(), mode=0o640)
        self.resource.start_process(["cupsd", "-f", "-c", str(settings), "-s", str(files)])

    def ask(self) -> bool:
        """Whether it answers where clients ask; a refusal of this node is an answer."""
        with socket.create_connection((self.address, self.number("Port")), ASK_LIMIT_S) as asking:
            asking.sendall(b"OPTIONS * HTTP/1.0\r\n\r\n")
            return asking.recv(4_096).startswith(b"HTTP/")

    def prepare_offline(self) -> None:
        """Wait until no page would be printed twice."""
        self.resource.wait_until(self._is_idle, limit_ms=1000 * self.number("JobCompletionTimeout"), every_ms=500)

    def _is_idle(self) -> bool:
        """Whether no job is being printed. One that still tries to reach its printer has printed nothing."""
        listed = self.resource.run(["lpstat", "-h", str(self._socket), "-p"], environment={"LC_ALL": "C"})
        printing = set(re.findall(r"^printer (\S+) now printing ", listed.output, re.MULTILINE))
        return not printing or printing <= unconnected_queues(self._socket)

    @property
    def _socket(self) -> Path:
        return runtime_folder(self.resource) / SOCKET


def _settings(values: Values, where: Sequence[str], runtime: Path) -> str:
    """The text of cupsd.conf."""
    lines = [f"Listen {with_port(address, str(values['Port']))}" for address in where]
    lines += [
        f"Listen {runtime / SOCKET}",
        "DirtyCleanInterval 0",
        "IdleExitTimeout 0",
        "Browsing No",
        "WebInterface No",
    ]
    # Clients may call it by any name; nothing can be administered that way.
    lines += [f"ServerName {where[0]}", "ServerAlias *"]
    lines += ["<Location />", "Order allow,deny", *(f"Allow {each}" for each in _clients(values) or ["@LOCAL"])]
    lines += ["</Location>", "<Location /admin>", "Order allow,deny", "</Location>"]
    return "\n".join([*lines, *items(values, "Settings"), ""])


def _files(folder: Path, runtime: Path) -> str:
    """The text of cups-files.conf."""
    lines = [f"{word} {folder / name}" for word, name in PLACES.items()]
    lines += [f"StateDir {runtime}/state", f"Printcap {runtime}/printcap", f"PageLog {folder}/page_log"]
    lines += [
        "ErrorLog stderr",
        "AccessLog /dev/null",
        "SyncOnClose Yes",
        "FatalErrors config listen",
        "SystemGroup root",
    ]
    return "\n".join([*lines, ""])


def _clients(values: Values) -> list[str]:
    """As CUPS writes networks. Raises ValueError."""
    networks = [ipaddress.ip_network(each, strict=False) for each in items(values, "Clients")]
    return [str(one) if one.version == 4 else f"[{one.network_address}]/{one.prefixlen}" for one in networks]
