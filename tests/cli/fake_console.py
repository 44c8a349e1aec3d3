"""The real console server and administration handlers on loopback, in front of the fake cluster."""

from __future__ import annotations

import contextlib
import secrets
import shutil
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clussvc import api
from clussvc.admin.console_sessions import LINK
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.api.requests import Change, Query
from clussvc.consensus.transport.authority import Authority, new_signing_request
from cluster_cli.cluster_exe.execution import run_command
from cluster_cli.cluster_exe.syntax import parse
from cluster_cli.console.main import Console
from cluster_cli.console.tokens import Grant
from cluster_cli.session import ProgramSession
from tests.cli.fake_access import FakeAccess
from tests.lab.browser import CHROMIUM, DESKTOP, TIMEOUT_MS


@dataclass(frozen=True)
class FakeConsole:
    """A running console, and the means to act as another administrator."""

    access: FakeAccess
    console: Console
    socket: str
    authority: Authority

    @property
    def address(self) -> str:
        return f"https://127.0.0.1:{self.console.port}/"

    def link(self, role: Role = Role.ADMINISTRATOR) -> str:
        """Return a sign-in link for the user ann."""
        link, ticket = self.access.console_sessions().begin(Caller(who="ann", role=role), LINK), secrets.token_hex()
        self.console.links.issue(Grant(link.id, "ann"), ticket)
        return f"{self.address}#ticket={ticket}"

    def command(self, *words: str) -> Any:
        """Run a ``cluster`` command beside the console, and return its data."""
        with contextlib.closing(ProgramSession(socket_path=self.socket, json=True)) as session:
            return run_command(parse(words), session).data

    def query(self, object_: str, method: str, *args: Any) -> Any:
        """Call a method of the API beside the console."""
        with contextlib.closing(ProgramSession(socket_path=self.socket, json=True)) as session:
            return session.call(Query(object_, method, args, {}))

    def add_groups(self, names: Iterable[str]) -> None:
        """Create many empty groups. The fake cluster places them all at the end, which is much faster."""
        self.access.hold = True
        self.change_many([api.group.create(name) for name in names])
        self.access.hold = False
        self.access.settle()

    def change_many(self, changes: list[Change]) -> None:
        """Make many changes beside the console, in batches."""
        with contextlib.closing(ProgramSession(socket_path=self.socket, accepted={"all"})) as session:
            session.change_many(changes)


@contextlib.contextmanager
def fake_console(directory: Path, access: FakeAccess, **properties: str) -> Iterator[FakeConsole]:
    """Serve the console on a free port."""
    authority = Authority.create(cluster_id=access.config().cluster, cluster_name=access.config().name)
    key, request = new_signing_request("NODE1")
    certificate = authority.sign_node_request(request, node_id=1, node_name="NODE1")
    files = {
        "node.key": key,
        "node.pem": certificate,
        "ca.pem": authority.pair.certificate,
        "ca.key": authority.pair.key,
    }
    for name, content in files.items():
        (directory / name).write_bytes(content)
    path = directory / "admin.sock"
    settings = {"host": "127.0.0.1", "port": 0, "keys": directory, "socket": str(path), "ConsolePasswords": ""}
    settings |= {"cluster": access.config().cluster, "ConsoleCertificate": "", "node": "NODE1", **properties}
    with AdminServer(access, path), contextlib.closing(Console(settings)) as console:
        yield FakeConsole(access, console, str(path), authority)


@contextlib.contextmanager
def local_browser(host: str = "127.0.0.1") -> Iterator[Any]:
    """Yield a context of the distribution's Chromium. It can resolve no name, so it reaches only ``host``."""
    from playwright.sync_api import sync_playwright

    args = ["--no-proxy-server", "--disable-gpu", "--ignore-certificate-errors"]
    args.append(f"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE {host}")
    with (
        sync_playwright() as driver,
        contextlib.closing(driver.chromium.launch(executable_path=shutil.which(CHROMIUM), args=args)) as browser,
    ):
        context = browser.new_context(viewport=DESKTOP, reduced_motion="reduce")
        context.set_default_timeout(TIMEOUT_MS)
        yield context
