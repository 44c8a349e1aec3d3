"""A real name server (BIND 9) with two zones that take signed changes: ``corp.test``, and the names of 10.77.0.*."""

from __future__ import annotations

import shutil
import socket
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

SECRET: Final = "bm90IGEgc2VjcmV0IGF0IGFsbCwgb25seSBhIHRlc3Q="
KEY: Final = f"cluster:{SECRET}"
ZONES: Final = ("corp.test", "0.77.10.in-addr.arpa")
START_LIMIT_S: Final = 20.0

_CONFIGURATION: Final = """
options {{
    directory "{folder}"; pid-file "{folder}/named.pid"; session-keyfile "{folder}/session.key"; lock-file none;
    managed-keys-directory "{folder}";
    listen-on port {port} {{ {address}; }}; listen-on-v6 {{ none; }};
    recursion no; notify no; dnssec-validation no; empty-zones-enable no;
}};
controls {{ }};
key "cluster" {{ algorithm hmac-sha256; secret "{secret}"; }};
key "guest" {{ algorithm hmac-sha256; secret "{secret}"; }};
"""
_ZONE: Final = """
zone "{zone}" {{
    type primary; file "{zone}.db";
    update-policy {{ grant cluster zonesub A AAAA CNAME PTR SRV TXT; }};
}};
"""
_RECORDS: Final = """$TTL 60
@ SOA ns.corp.test. admin.corp.test. 1 3600 600 86400 1
@ NS ns.corp.test.
"""


class NameServer:
    """Use it in a ``with`` statement; it may be stopped and started again, and keeps what it was told."""

    def __init__(self, folder: Path, address: str = "127.0.0.1", port: int = 0, enter: Sequence[str] = ()) -> None:
        """``enter``: the words that run a program where the server is to be."""
        self.folder = folder
        self.address = address
        self.port = port or _free_port(address)
        self._enter = enter
        self._process: subprocess.Popen[bytes] | None = None
        folder.mkdir(parents=True, exist_ok=True)
        text = _CONFIGURATION.format(folder=folder, address=address, port=self.port, secret=SECRET)
        (folder / "named.conf").write_text(text + "".join(_ZONE.format(zone=zone) for zone in ZONES))
        for zone in ZONES:
            more = "ns A 10.77.0.53\ntaken A 10.77.0.99\nhand A 10.77.0.200\n" if zone == "corp.test" else ""
            (folder / f"{zone}.db").write_text(_RECORDS + more)

    @staticmethod
    def missing() -> bool:
        """Whether this machine lacks the programs (packages bind9 and bind9-dnsutils)."""
        return shutil.which("named") is None or shutil.which("dig") is None

    def __enter__(self) -> NameServer:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Start it, and wait until it answers."""
        with (self.folder / "named.out").open("ab") as log:
            self._process = subprocess.Popen(
                [*self._enter, "named", "-f", "-n", "1", "-c", str(self.folder / "named.conf")], stdout=log, stderr=log
            )
        deadline_s = time.monotonic() + START_LIMIT_S
        while not self.ask("corp.test", "SOA"):
            ended = self._process.poll() is not None
            if ended or time.monotonic() > deadline_s:
                self.stop()
                raise AssertionError(f"the name server does not answer: {(self.folder / 'named.out').read_text()}")
            time.sleep(0.05)

    def stop(self) -> None:
        """End it."""
        if self._process is not None:
            self._process.terminate()
            try:
                self._process.wait(START_LIMIT_S)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait(START_LIMIT_S)
            self._process = None

    def ask(self, name: str, kind: str = "A", enter: Sequence[str] | None = None) -> list[str]:
        """What it says to a client, or to one elsewhere."""
        words = ["dig", "+short", "+norecurse", "+time=1", "+tries=1", f"@{self.address}", "-p", str(self.port)]
        words += ["-x", name] if kind == "PTR" and name[0].isdigit() else [name, kind]
        done = subprocess.run([*(self._enter if enter is None else enter), *words], capture_output=True, text=True)
        return sorted(line for line in done.stdout.splitlines() if not line.startswith(";"))


def _free_port(address: str) -> int:
    with socket.create_server((address, 0)) as trial:
        return int(trial.getsockname()[1])
