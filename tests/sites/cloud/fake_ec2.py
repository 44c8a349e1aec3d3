"""A fake of the few EC2 calls that the providers use. Unlike moto, it can delay, reorder and refuse them.

It serves from threads of the test, on a socket that was opened inside a machine of the lab. As a program, it serves on
the router of a routed lab, for the guide.
"""

from __future__ import annotations

import itertools
import socket
import subprocess
import sys
import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

from tests.sites.cloud.isolation import ENVIRONMENT

PORT = 4566
TABLE, SECOND_TABLE = "rtb-0a1b2c3d", "rtb-0e4f5a6b"
OVERLAY, ELASTIC = "192.168.100.10", "203.0.113.10"
STATUS = {"AuthFailure": 401, "UnauthorizedOperation": 403, "DryRunOperation": 412, "RequestLimitExceeded": 503}
OPEN_SOCKET = """
import socket, sys
listener = socket.create_server(("", int(sys.argv[1])))
socket.send_fds(socket.socket(fileno=0), [b"."], [listener.fileno()])
"""


def listener_in(enter, port):
    """Return a listening socket on the machine for which ``enter`` builds command lines."""
    ours, theirs = socket.socketpair()
    with ours, theirs:
        subprocess.run(enter(sys.executable, "-IS", "-c", OPEN_SOCKET, str(port)), stdin=theirs, check=True)
        return socket.socket(fileno=socket.recv_fds(ours, 1, 1)[1][0])


class Refused(Exception):
    """An error reply, with its code."""


@dataclass
class Interface:
    mac: str
    address: str
    source_check: bool = False
    secondary: tuple[str, ...] = ()


@dataclass
class Call:
    action: str
    caller: str
    arguments: dict[str, str]
    outcome: str = ""

    @property
    def writes(self):
        return not self.action.startswith("Describe") and self.arguments.get("DryRun") != "true"


@dataclass
class Hold:
    """Keeps the first matching call from taking effect until ``release`` is set, even if its caller is gone."""

    matches: object
    call: Call | None = None
    release: threading.Event = field(default_factory=threading.Event)


class FakeEc2:
    """The state of one VPC. Tests change the attributes directly."""

    def __init__(self, interfaces, on_route=lambda destination, address: None):
        self.interfaces = interfaces
        self.tables = {TABLE: {f"{OVERLAY}/32": "eni-other"}, SECOND_TABLE: {f"{OVERLAY}/32": "eni-other"}}
        self.table_vpc = "vpc-1"
        self.elastic = {ELASTIC: ("eipassoc-0", "eni-other", "10.77.9.9")}
        """The association of each Elastic IP: its id, the interface and the private address; or None."""
        self.calls: list[Call] = []
        self.refuse = lambda call: ""
        """Returns the error code with which a call is refused."""
        self.answering = threading.Event()
        self.answering.set()
        self._on_route, self._holds, self._lock, self._ids = on_route, [], threading.Lock(), itertools.count(1)
        self._server = ThreadingHTTPServer(("", 0), _Handler, bind_and_activate=False)
        self._server.socket.close()
        self._server.fake = self

    def listen_in(self, enter):
        """Serve on the machine for which ``enter`` builds command lines."""
        self.listen_on(listener_in(enter, PORT))
        return self

    def listen_on(self, listener):
        self._server.socket = listener
        threading.Thread(target=self._server.serve_forever, args=(0.05,)).start()

    def close(self):
        self.answering.set()
        for hold in self._holds:
            hold.release.set()
        self._server.shutdown()
        self._server.server_close()

    def hold(self, matches):
        self._holds.append(Hold(matches))
        return self._holds[-1]

    def target(self, table=TABLE):
        return self.tables[table][f"{OVERLAY}/32"]

    def serve(self, call):
        """Return the body of the reply. Raises Refused."""
        with self._lock:
            self.calls.append(call)
            if hold := next((each for each in self._holds if each.call is None and each.matches(call)), None):
                hold.call = call
        if hold:
            hold.release.wait()
        self.answering.wait()
        with self._lock:
            try:
                if code := self.refuse(call) or (call.arguments.get("DryRun") == "true" and "DryRunOperation"):
                    raise Refused(code)
                body = getattr(self, call.action)(call.arguments)
            except Refused as error:
                call.outcome = str(error)
                raise
            call.outcome = "done"
            return body

    def DescribeNetworkInterfaces(self, arguments):
        return _items(
            "networkInterfaceSet",
            (
                _tags(networkInterfaceId=name, macAddress=each.mac, privateIpAddress=each.address, vpcId="vpc-1")
                + _tags(sourceDestCheck=str(each.source_check).lower())
                + _items("privateIpAddressesSet", (self._private(each, one) for one in (each.address, *each.secondary)))
                for name, each in self.interfaces.items()
                if each.mac in _filter(arguments, "mac-address")
            ),
        )

    def _private(self, interface, address):
        public = [name for name, each in self.elastic.items() if each and each[2] == address]
        association = _tags(association=_tags(allocationId=f"eipalloc-{public[0]}")) if public else ""
        return _tags(privateIpAddress=address, primary=str(address == interface.address).lower()) + association

    def DescribeRouteTables(self, arguments):
        return _items(
            "routeTableSet",
            (
                _tags(routeTableId=name, vpcId=self.table_vpc)
                + _items("routeSet", (_tags(destinationCidrBlock=a, networkInterfaceId=b) for a, b in routes.items()))
                for name, routes in self.tables.items()
                if name in _filter(arguments, "route-table-id")
            ),
        )

    def ReplaceRoute(self, arguments):
        routes, destination = self.tables[arguments["RouteTableId"]], arguments["DestinationCidrBlock"]
        if destination not in routes:
            raise Refused("InvalidParameterValue")
        self._on_route(destination, self.interfaces[arguments["NetworkInterfaceId"]].address)
        routes[destination] = arguments["NetworkInterfaceId"]
        return ""

    def DescribeAddresses(self, arguments):
        return _items(
            "addressesSet",
            (
                _tags(publicIp=name, allocationId=f"eipalloc-{name}")
                + (_tags(associationId=each[0], networkInterfaceId=each[1]) if each else "")
                for name, each in self.elastic.items()
                if name in _filter(arguments, "public-ip")
            ),
        )

    def DisassociateAddress(self, arguments):
        for name, each in self.elastic.items():
            if each and each[0] == arguments["AssociationId"]:
                self.elastic[name] = None
                return ""
        raise Refused("InvalidAssociationID.NotFound")

    def AssociateAddress(self, arguments):
        name = arguments["AllocationId"].removeprefix("eipalloc-")
        if self.elastic[name] and arguments.get("AllowReassociation") == "false":
            raise Refused("Resource.AlreadyAssociated")
        self.elastic[name] = (
            f"eipassoc-{next(self._ids)}",
            arguments["NetworkInterfaceId"],
            arguments["PrivateIpAddress"],
        )
        return ""


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        arguments = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        call = Call(arguments["Action"], self.client_address[0], arguments)
        try:
            if f"Credential={ENVIRONMENT['AWS_ACCESS_KEY_ID']}/" not in self.headers["Authorization"]:
                raise Refused("AuthFailure")
            status, body = 200, _tags(**{f"{call.action}Response": self.server.fake.serve(call)})
        except Refused as error:
            status = STATUS.get(str(error), 500 if str(error) == "InternalError" else 400)
            body = _tags(Response=_tags(Errors=_tags(Error=_tags(Code=error, Message="refused"))))
        try:
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())
        except OSError:
            pass  # The caller has given up.

    def log_message(self, *_):
        pass


def _tags(**values):
    return "".join(f"<{name}>{value}</{name}>" for name, value in values.items())


def _items(name, items):
    return _tags(**{name: "".join(_tags(item=each) for each in items)})


def _filter(arguments, name):
    assert arguments["Filter.1.Name"] == name
    return [value for key, value in arguments.items() if key.startswith("Filter.1.Value.")]


def lab_interfaces(*addresses):
    """Return the interfaces eni-1, eni-2 and so on of the lab's nodes with these addresses."""
    return {f"eni-{n}": Interface(f"02:77:00:00:00:{n:02x}", each) for n, each in enumerate(addresses, 1)}


if __name__ == "__main__":
    FakeEc2(
        lab_interfaces(*sys.argv[1:]),
        lambda destination, address: subprocess.run(
            ["ip", "route", "replace", destination, "via", address], check=True
        ),
    ).listen_on(socket.create_server(("10.77.0.1", PORT)))
    threading.Event().wait()
