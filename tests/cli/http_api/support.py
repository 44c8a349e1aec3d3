"""The real HTTP API in front of the fake cluster, and clients that verify its certificate."""

from __future__ import annotations

import contextlib
import http.client
import json
import secrets
import ssl
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from clussvc import api
from clussvc.admin.client import connect
from tests.cli.fake_access import FakeAccess
from tests.cli.fake_console import FakeConsole, fake_console


class Reply(NamedTuple):
    status: int
    body: Any
    headers: Any

    @property
    def error(self):
        return self.status, self.body.get("code")


@dataclass
class Client:
    port: int
    context: ssl.SSLContext
    headers: dict[str, str]

    def __post_init__(self):
        self.connection = self._connection()

    def _connection(self):
        return http.client.HTTPSConnection("127.0.0.1", self.port, context=self.context, timeout=30)

    def open(self, method, path, body=None, headers=None):
        """Send a request on a connection of its own."""
        connection = self._connection()
        connection.request(method, f"/api/v1/{path}", body, {**self.headers, **(headers or {})})
        return connection

    def send(self, method, path, body=None, headers=None):
        self.connection.request(method, f"/api/v1/{path}", body, {**self.headers, **(headers or {})})
        response = self.connection.getresponse()
        assert response.headers.get_content_type() == "application/json"
        return Reply(response.status, json.loads(response.read()), response.headers)

    def get(self, path, headers=None):
        return self.send("GET", path, None, headers)

    def post(self, path, body=None, headers=None):
        data = body if isinstance(body, bytes) else json.dumps(body or {}).encode()
        return self.send("POST", path, data, {"Content-Type": "application/json", **(headers or {})})

    @contextlib.contextmanager
    def events(self, query="", headers=None):
        """Yield an iterator over the messages of a stream that have data."""
        connection = self.open("GET", f"events{query}", None, headers)
        with contextlib.closing(connection), connection.getresponse() as response:
            assert (response.status, response.headers.get_content_type()) == (200, "text/event-stream")
            assert response.headers["X-Accel-Buffering"] == "no"
            yield _messages(response)


def _messages(lines):
    message = {}
    for line in lines:
        if line.strip():
            name, _, value = line.decode().strip().partition(": ")
            message[name] = json.loads(value) if name == "data" else value
            continue
        if "data" in message:
            yield message
        message = {}


@dataclass
class Server:
    fake: FakeConsole
    directory: Path
    cleanup: contextlib.ExitStack

    @property
    def access(self):
        return self.fake.access

    @property
    def ca(self):
        return self.directory / "ca.pem"

    @property
    def port(self):
        return self.fake.console.port

    def send(self, request, **options):
        """Make a request as root on the node."""
        with connect(socket_path=self.fake.socket, plain=True) as client:
            return client.send(request, **options)

    def token(self, role="administrator", name=None, **options):
        return self.send(api.token.create(name or secrets.token_hex(4), role, **options))["token"]

    def anonymous(self):
        client = Client(self.port, ssl.create_default_context(cafile=self.ca), {})
        self.cleanup.callback(client.connection.close)
        return client

    def with_token(self, role="administrator", name=None, **options):
        client = self.anonymous()
        client.headers["Authorization"] = f"Bearer {self.token(role, name, **options)}"
        return client

    def certificate(self, role="administrator", name="ann"):
        """Return a file with a certificate and its key."""
        pair, path = self.fake.authority.issue_administrator(name=name, role=role), self.directory / f"{name}.pem"
        path.write_bytes(pair.certificate + pair.key)
        return path

    def with_certificate(self, role="administrator", name="ann"):
        client = self.anonymous()
        client.context.load_cert_chain(self.certificate(role, name))
        return client


@contextlib.contextmanager
def served_api(access=None, enabled="1"):
    with (
        tempfile.TemporaryDirectory() as directory,
        fake_console(Path(directory), access or FakeAccess(), HttpApi=enabled) as fake,
        contextlib.ExitStack() as cleanup,
    ):
        yield Server(fake, Path(directory), cleanup)


def curl_argv(ca, url, *options):
    return ["curl", "-s", "--noproxy", "*", "--max-time", "30", "--cacert", ca, *options, url]


def curl(ca, url, *options):
    """Return the status and the JSON body. The status is 0 if there was no answer."""
    argv = curl_argv(ca, url, "-w", "\n%{http_code}", *options)
    body, _, status = subprocess.run(argv, capture_output=True, text=True).stdout.rpartition("\n")
    return int(status), json.loads(body or "null")


def json_body(value):
    """Return the options of curl for a POST."""
    return "-H", "Content-Type: application/json", "-d", json.dumps(value)
