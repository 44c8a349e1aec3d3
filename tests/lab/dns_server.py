"""DNS server for tests: BIND 9 with two zones that accept signed updates, ``corp.test`` and the reverse of
10.77.0.*.
"""

from __future__ import annotations

import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tests.ports import free_port
from tests.programs import usable

SECRET: Final = "bm90IGEgc2VjcmV0IGF0IGFsbCwgb25seSBhIHRlc3Q="
KEY: Final = f"cluster:{SECRET}"
ZONES: Final = ("corp.test", "0.77.10.in-addr.arpa")
START_TIMEOUT_S: Final = 20.0

_CONFIGURATION: Final = """
options {{
    directory "{directory}"; pid-file "{directory}/named.pid"; session-keyfile "{directory}/session.key";
    managed-keys-directory "{directory}";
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
    """A BIND server, for use in a ``with`` statement. It keeps its records when it is stopped and started again."""

    def __init__(self, directory: Path, address: str = "127.0.0.1", port: int = 0, enter: Sequence[str] = ()) -> None:
        """``enter`` is the command prefix that runs a program on the server's machine."""
        self.directory = directory
        self.address = address
        self.port = port or free_port()
        self._enter = enter
        self._process: subprocess.Popen[bytes] | None = None
        directory.mkdir(parents=True, exist_ok=True)
        text = _CONFIGURATION.format(directory=directory, address=address, port=self.port, secret=SECRET)
        (directory / "named.conf").write_text(text + "".join(_ZONE.format(zone=zone) for zone in ZONES))
        for zone in ZONES:
            more = "ns A 10.77.0.53\ntaken A 10.77.0.99\nhand A 10.77.0.200\n" if zone == "corp.test" else ""
            (directory / f"{zone}.db").write_text(_RECORDS + more)

    @staticmethod
    def missing() -> bool:
        """Return whether the required programs (packages bind9 and bind9-dnsutils) are missing or confined."""
        return not (usable("named") and usable("dig"))

    def __enter__(self) -> NameServer:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Start the server and wait until it responds."""
        with (self.directory / "named.out").open("ab") as log:
            self._process = subprocess.Popen(
                [*self._enter, "named", "-g", "-n", "1", "-c", str(self.directory / "named.conf")],
                stdout=log,
                stderr=log,
            )
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while not self.query("corp.test", "SOA"):
            ended = self._process.poll() is not None
            if ended or time.monotonic() > deadline_s:
                self.stop()
                raise AssertionError(f"the name server does not respond: {(self.directory / 'named.out').read_text()}")
            time.sleep(0.05)

    def stop(self) -> None:
        if self._process is not None:
            self._process.terminate()
            try:
                self._process.wait(START_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                self._process.kill()
                self._process.wait(START_TIMEOUT_S)
            self._process = None

    def query(self, name: str, kind: str = "A", enter: Sequence[str] | None = None) -> list[str]:
        """Resolve a name, from the server's machine or from the one that ``enter`` selects."""
        args = ["dig", "+short", "+norecurse", "+time=1", "+tries=1", f"@{self.address}", "-p", str(self.port)]
        args += ["-x", name] if kind == "PTR" and name[0].isdigit() else [name, kind]
        completed = subprocess.run([*(self._enter if enter is None else enter), *args], capture_output=True, text=True)
        return sorted(line for line in completed.stdout.splitlines() if not line.startswith(";"))
