"""Example web server: a small built-in HTTP server that serves the files of one directory.

Private properties:

    Port          the port (default 80)
    DocumentRoot  the directory with the files (default: an empty page is served)
    Address       the address it listens on (default: all); if several web servers share a node, set it to the
                  address of the group's IP Address resource, and make this resource depend on that one

The path ``/whoami`` returns the names of the node and of the resource, which shows where a request was served.

The server runs as root, and follows another user's link only to what that user can read.

It is a separate process. Its exit is detected at once, and it is killed with the resource. looks_alive connects
to the port. is_alive fetches ``/whoami`` and checks that the reply comes from this resource.
"""

import errno
import os
import socket
import sys
import time
from typing import Any

KNOWN_PROPERTIES = ("Port", "DocumentRoot", "Address")
SUSPENDABLE = True  # It consists only of its processes.
REQUEST_TIMEOUT_S = 5.0
START_TIMEOUT_S = 30.0
LINE_BYTES_MAX = 8_192
HEADERS_MAX = 30
IP_FREEBIND = 15
INDEX_PAGES = ("index.html", "index.htm")


def ready(values: Any) -> OSError | None:
    """Check that the port is free on this node. The address itself may arrive only with the group."""
    address, port = str(values.get("Address", "")), int(values.get("Port", 80))
    try:
        _bind(address, port, any_address=True)
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            return OSError(errno.EADDRINUSE, _port_taken(address, port))
    return None


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    resource.add_property("Port", 80)
    resource.add_property("DocumentRoot", "")
    resource.add_property("Address", "")


def online(resource: Any) -> None:
    """Start the server and wait for its first reply."""
    root = str(resource.DocumentRoot)
    if root and not resource.path_on_disk(os.path.abspath(root)).is_dir():
        raise RuntimeError(f"DocumentRoot {root!r} is not a directory on this node")
    _check_port(str(resource.Address), int(resource.Port))
    options = ["-P"] if root else ["-I", "-S"]  # Only a server of files imports clussvc.
    process = resource.start_process(
        [sys.executable, *options, __file__, str(resource.Address), str(int(resource.Port)), root, resource.name]
    )
    give_up = time.monotonic() + START_TIMEOUT_S
    while not _responds(resource):
        if process.ended is not None:
            raise RuntimeError(f"the web server did not start: {process.describe_end()}; see the log of the resource")
        if time.monotonic() > give_up:
            raise RuntimeError(f"the web server does not answer on port {resource.Port}")
        time.sleep(0.01)


def _check_port(address: str, port: int) -> None:
    """Raise a clear error if the port cannot be used. The server's own error would appear only in its log."""
    try:
        _bind(address, port)
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            raise RuntimeError(_port_taken(address, port)) from None
        where = f"address {address}" if address else "all addresses"
        raise RuntimeError(
            f"port {port} on {where} cannot be used: {error.strerror}; set another Port or Address"
        ) from None


def _port_taken(address: str, port: int) -> str:
    """Report that the port is taken at that address, with the process that listens on it if that is visible."""
    import contextlib
    from pathlib import Path

    sockets = _listening_sockets(address, port)
    for pid in sorted(map(int, filter(str.isdecimal, os.listdir("/proc")))) if sockets else ():
        with contextlib.suppress(OSError):  # The process has exited, or may not be inspected.
            for descriptor in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(FileNotFoundError):
                    if os.readlink(f"/proc/{pid}/fd/{descriptor}") in sockets:
                        name = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip()
                        return f"port {port} is taken by {name} (pid {pid})"
    return f"port {port} is taken ('ss -ltnp' shows by what)"


def _listening_sockets(address: str, port: int) -> set[str]:
    """Return the sockets that block the port at that address. A server often has several, as for IPv4 and IPv6."""
    from pathlib import Path

    # The kernel prints an address as a hexadecimal number in host byte order, and "all addresses" as zero.
    wanted = int.from_bytes(socket.inet_aton(socket.gethostbyname(address)), sys.byteorder)
    for table in sorted(Path("/proc/net").glob("tcp*")):  # An IPv6 socket is to blame only if no IPv4 socket is.
        rows = [line.split() for line in table.read_text().splitlines()]
        bound = {row[9]: int(row[1][:-5], 16) for row in rows if row[3] == "0A" and row[1].endswith(f":{port:04X}")}
        if found := {f"socket:[{inode}]" for inode, at in bound.items() if not wanted or at in (0, wanted)}:
            return found
    return set()


def _bind(address: str, port: int, *, any_address: bool = False) -> None:
    """Bind the port for a moment. Raises OSError. ``any_address`` allows an address that the node does not have."""
    with socket.socket() as probe:
        # As the server does, so that connections of an earlier run in TIME_WAIT do not block the port.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.setsockopt(socket.SOL_IP, IP_FREEBIND, any_address)
        probe.bind((address, port))


def offline(resource: Any) -> None:
    """Send SIGTERM to the server, and kill it if it does not exit."""
    resource.stop_processes(resource.stop_left_ms(5_000))


def looks_alive(resource: Any) -> bool:
    """Check that the port accepts connections."""
    try:
        with socket.create_connection(_where(resource), timeout=REQUEST_TIMEOUT_S):
            return True
    except OSError:
        return False


def is_alive(resource: Any) -> bool:
    """Check that this resource's server replies to a request."""
    return _responds(resource)


def client_endpoint(resource: Any) -> tuple[str, int]:
    """Return where the clients connect, so that an overloaded server counts as busy."""
    return _where(resource)


def _where(resource: Any) -> tuple[str, int]:
    return str(resource.Address) or "127.0.0.1", int(resource.Port)


def _responds(resource: Any) -> bool:
    # http.client is not used, because importing it would delay a failover.
    try:
        with socket.create_connection(_where(resource), timeout=REQUEST_TIMEOUT_S) as connection:
            connection.sendall(b"GET /whoami HTTP/1.0\r\n\r\n")
            with connection.makefile("rb") as answer:
                status = answer.readline(LINE_BYTES_MAX).split()
                lines = [answer.readline(LINE_BYTES_MAX).partition(b":") for _ in range(HEADERS_MAX)]
    except TimeoutError:
        raise  # The cluster finds out whether it is serving other clients.
    except OSError:
        return False
    headers = {name.strip().lower(): value.strip() for name, colon, value in lines if colon}
    return status[1:2] == [b"200"] and headers.get(b"x-resource") == _header(resource.name).encode()


def _header(name: str) -> str:
    """Escape a resource's name for use in an HTTP header."""
    return name.encode("ascii", "backslashreplace").decode().replace("\r", " ").replace("\n", " ")


# --- the server process, started by online() ------------------------------------------------------------------------


def _guarded(name: str) -> Any:
    """Return a path whose methods are safe for root. The import waits for the first file, to keep a failover short."""
    from clussvc.plugin.paths import GuardedPath

    return GuardedPath(name)


def _handler(root: str, name: str) -> Any:
    """Return the class that handles requests."""
    import http.server
    import io

    class Handler(http.server.SimpleHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        timeout = 30

        def send_head(self) -> Any:
            if self.path == "/whoami":
                return self._text(f"{socket.gethostname()} {name}\n")
            if not root:
                return self._text("")
            path = _guarded(self.translate_path(self.path))
            try:
                return self._content(path)
            except OSError, ValueError:
                self.send_error(404, "File not found")
                return None

        def _content(self, path: Any) -> Any:
            if path.is_dir():
                location, mark, query = self.path.partition("?")
                if not location.endswith("/"):
                    self._send_headers(301, 0, {"Location": f"{location}/{mark}{query}"})
                    return None
                index = next((path / page for page in INDEX_PAGES if (path / page).is_file()), None)
                if index is None:
                    with path.pinned() as directory:
                        return self.list_directory(directory)
                path = index
            file = path.open("rb")
            status = os.fstat(file.fileno())
            modified = self.date_time_string(int(status.st_mtime))
            if self.headers.get("If-Modified-Since") == modified:
                file.close()
                self._send_headers(304, status.st_size, {})
                return None
            self._send_headers(200, status.st_size, {"Content-Type": self.guess_type(path), "Last-Modified": modified})
            return file

        def _text(self, text: str) -> Any:
            body = text.encode()
            headers = {"Content-Type": "text/plain; charset=utf-8", "X-Resource": _header(name)}
            self._send_headers(200, len(body), headers)
            return io.BytesIO(body)

        def _send_headers(self, status: int, length: int, headers: dict[str, str]) -> None:
            self.send_response(status)
            for header, value in {**headers, "Content-Length": str(length)}.items():
                self.send_header(header, value)
            self.end_headers()

        def log_request(self, code: object = "-", size: object = "-") -> None:
            """Do not log successful requests: the health checks alone would fill the log."""

    return Handler


def serve(address: str, port: int, root: str, name: str) -> None:
    """Serve until SIGTERM."""
    import functools
    import http.server
    import signal
    import socketserver

    class Server(http.server.ThreadingHTTPServer):
        daemon_threads = True
        allow_reuse_address = True
        request_queue_size = 128

        def server_bind(self) -> None:
            # The library's method would look up this host's full name in the DNS, and wait for the answer.
            socketserver.TCPServer.server_bind(self)
            self.server_name, self.server_port = address, port

    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    handler = functools.partial(_handler(root, name), directory=root or "/")
    with Server((address, port), handler) as server:
        server.serve_forever(poll_interval=3600)


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]), sys.argv[3], sys.argv[4])
