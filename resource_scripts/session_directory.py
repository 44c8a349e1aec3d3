"""Session directory: tells a gateway for remote desktops or SSH on which server a user has a session.

    Folder  the data directory, only root's, synced before each reply; its file 'token' holds the secret for gateways

    PUT /sessions/USER with a server's name: returns the user's server, recording this one if there is none
    GET /sessions/USER: returns the server, or 404
    DELETE /sessions/USER: ends the user's session
    DELETE /servers/SERVER: ends all sessions on that server

Each request needs the header 'Authorization: Bearer TOKEN'. Names of users and servers are case-insensitive. A relative
path is resolved against the disk on which the resource depends.
"""

import socket
import sys
from importlib.util import find_spec
from typing import Any

DEFAULTS = {"Folder": "sessions", "Port": 3390}
KNOWN_PROPERTIES = tuple(DEFAULTS)
SUSPENDABLE = True  # It consists only of its processes.
NAME_BYTES_MAX = 256
WORKER_THREADS = 16


def check(values: Any) -> str:
    """Validate the properties."""
    port = str(values.get("Port", DEFAULTS["Port"]))
    if not (port.isdecimal() and 0 < int(port) < 65_536):
        return f"Port is {port!r}; it must be between 1 and 65535"
    return ""


def claims(values: Any) -> list[str]:
    """Name what no other resource may use."""
    chosen = {**DEFAULTS, **values}
    return [f"directory:{chosen['Folder']}", f"port:{chosen['Port']}"]


def ready(values: Any) -> str:
    """Check the prerequisites on this node."""
    return "" if find_spec("_sqlite3") else "the Python of this node has no SQLite"


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Start the server process that is defined below."""
    folder = resource.folder_on_disk(resource.Folder)
    if reason := folder.exposure():
        raise RuntimeError(f"the server runs as root, so it cannot use {folder}: {reason}. Choose a Folder of root")
    place = [resource.address_of_group(), resource.Port]
    resource.start_process([sys.executable, "-I", __file__, *place], folder=folder)
    resource.wait_until(lambda: is_alive(resource), every_ms=20)


def client_endpoint(resource: Any) -> tuple[str, int]:
    """Return where the clients connect, so that a server at its connection limit counts as busy."""
    return resource.address_of_group(), int(resource.Port)


def is_alive(resource: Any) -> bool:
    """Check that the server can look up a user who has no session."""
    path = resource.path_on_disk(resource.Folder) / "token"
    token = path.read_text().strip() if path.exists() else ""
    with socket.create_connection((resource.address_of_group(), int(resource.Port)), 10) as connection:
        connection.sendall(f"GET /sessions/%00 HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n".encode())
        reply = connection.recv(4_096)
    if reply.startswith(b"HTTP/1.0 401"):
        answer = f"HTTP status 401. Restore {path}, or restart the resource to use the new token"
        return bool(resource.report_health("locked-out", answer))
    return reply.startswith(b"HTTP/1.0 404")


looks_alive = is_alive


# --- the server process ---------------------------------------------------------------------------------------------


def answer(data: Any, method: str, kind: str, name: str, server: str) -> tuple[int, str]:
    """Handle one request, and return the status and the body."""
    user = name.casefold()
    match method, kind:
        case "DELETE", "servers":
            return 200, str(data.execute("delete from sessions where casefold(server) = ?", [name.casefold()]).rowcount)
        case "DELETE", "sessions":
            return 200, str(data.execute("delete from sessions where user = ?", [user]).rowcount)
        case "PUT", "sessions" if server and user and (server + user).isprintable():
            data.execute("insert or ignore into sessions values (?, ?)", [user, server])
        case "GET", "sessions":
            pass
        case _:
            return 400, "use GET, DELETE or PUT (with a server's name) /sessions/USER, or DELETE /servers/NAME"
    found = data.execute("select server from sessions where user = ?", [user]).fetchone()
    return (200, found[0]) if found else (404, "no session")


def serve(address: str, port: int) -> None:
    """Serve from the current directory until the process is killed."""
    import contextlib
    import http.server
    import os
    import secrets
    import sqlite3
    import threading
    from pathlib import Path
    from urllib.parse import unquote

    os.umask(0o077)
    token_file = Path("token")  # unguarded: online has checked that only root can change this directory
    with token_file.open("a") as token:
        token.write("" if token.tell() else secrets.token_hex(16))
        token.flush()
        os.fsync(token)
    wanted, lock = b"Bearer " + token_file.read_bytes().strip(), threading.Lock()
    # unguarded: the same directory
    data = sqlite3.connect("sessions.db", isolation_level=None, check_same_thread=False)
    data.create_function("casefold", 1, str.casefold)
    data.executescript(
        "pragma synchronous = extra; create table if not exists sessions (user text primary key, server)"
    )

    class Request(http.server.BaseHTTPRequestHandler):
        timeout = 5

        def do_GET(self) -> None:
            kind, _, name = unquote(self.path).strip("/").partition("/")
            length = self.headers.get("Content-Length", "0")
            if not secrets.compare_digest(self.headers.get("Authorization", "").encode(), wanted):
                status, text = 401, "send 'Authorization: Bearer TOKEN'"
            elif not length.isdecimal() or max(int(length[:9]), len(name)) > NAME_BYTES_MAX:
                status, text = 400, f"names have at most {NAME_BYTES_MAX} bytes"
            else:
                server = self.rfile.read(int(length[:9])).decode(errors="replace").strip()
                with lock:
                    status, text = answer(data, self.command, kind, name, server)
            self.wfile.write(f"HTTP/1.0 {status} \r\nContent-Type: text/plain; charset=utf-8\r\n\r\n{text}\n".encode())

        do_PUT = do_DELETE = do_GET

    def attend(listener: Any) -> None:
        while True:
            with contextlib.suppress(OSError), listener.accept()[0] as connection:
                try:
                    Request(connection, ("", 0), listener)
                except sqlite3.Error as error:
                    print(f"the session database cannot be used: {error}", flush=True)
                    os._exit(1)

    listener = socket.create_server((address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET)
    for _ in range(WORKER_THREADS):
        threading.Thread(target=attend, args=(listener,)).start()


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]))
