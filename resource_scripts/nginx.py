"""nginx with your own configuration, in which it listens at the group's address.

    ConfigFile         only root's to change, and without 'daemon'; each nginx on a node needs its own 'pid' in it
    Port, Path         the health check, without TLS; a status of 500 or more, or a slow reply, is a warning
    FailOnServerError  1: these are failures; do not set it for a proxy, because a restart fixes no backend

DrainSeconds (5) is how long a stop waits for open connections.
A relative path is resolved against the disk on which the resource depends.
"""

import os
import shutil
import signal
import socket
from typing import Any

DRAIN_S = 5
DEFAULTS = {"ConfigFile": "/etc/nginx/nginx.conf", "Port": 80, "Path": "/", "FailOnServerError": 0}
KNOWN_PROPERTIES = (*DEFAULTS, "DrainSeconds")
SUSPENDABLE = True  # It consists only of its processes.
masters: list[Any] = []


def check(values: Any) -> str:
    """Validate the properties."""
    if not str(values.get("DrainSeconds", DRAIN_S)).isdecimal():
        return "DrainSeconds must be a number of seconds"
    port = str(values.get("Port", DEFAULTS["Port"]))
    if not (port.isdecimal() and 0 < int(port) < 65_536):
        return f"Port is {port!r}; it must be between 1 and 65535"
    if str(values.get("FailOnServerError", 0)) not in ("0", "1"):
        return "FailOnServerError must be 0 or 1"
    return ""


def claims(values: Any) -> str:
    """Name what no other resource may use."""
    return f"port:{values.get('Port', DEFAULTS['Port'])}"


def ready(values: Any) -> str:
    """Check the prerequisites on this node."""
    if not shutil.which("nginx"):
        return "there is no nginx on this node: install the package nginx"
    path = str(values.get("ConfigFile", DEFAULTS["ConfigFile"]))
    is_local = path.startswith(("/etc/", "/usr/"))  # Other paths may be on the group's disk.
    if is_local and not os.path.exists(path):  # unguarded: nothing is opened
        return f"there is no file {path} on this node: copy it here, or correct ConfigFile"
    return ""


def _config_file(values: Any, trial: Any) -> Any:
    """Return the file to check, if any. While the resource is offline, its disk may not be mounted."""
    name = str(values.get("ConfigFile", DEFAULTS["ConfigFile"]))
    path = trial.path_on_disk(name) if name else None
    return path if path is not None and (trial.online or path.exists()) else None


def _exposure(path: Any) -> str:
    """Return why root cannot run the server with this file, or ""."""
    reason = path.exposure()
    remedy = "Move it to a directory that only root can change, such as /etc/nginx, and give it to root"
    return reason and f"nginx starts as root, so it cannot use the ConfigFile {path}: {reason}. {remedy}"


def check_config(values: Any, trial: Any) -> str:
    """Run 'nginx -t'."""
    if (path := _config_file(values, trial)) is None:
        return ""
    if problem := _exposure(path):
        return problem
    # While offline, name a log that cannot be opened: the test then ends before it creates logs or binds addresses.
    directives = "daemon off;" if trial.online else "daemon off; error_log /dev/null/none;"
    done = trial.run(["nginx", "-t", "-e", "stderr", "-c", path, "-g", directives])
    if not done.status or (not trial.online and ("syntax is ok" in done.output or "No such file" in done.output)):
        return ""
    return f"nginx rejects ConfigFile: {done.output}"


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Start nginx, and wait for its first reply."""
    settings = resource.path_on_disk(resource.ConfigFile)
    if problem := _exposure(settings):
        raise RuntimeError(problem)
    masters.append(resource.start_process(["nginx", "-e", "stderr", "-c", settings, "-g", "daemon off;"]))
    resource.wait_until(lambda: is_alive(resource), every_ms=20)


def offline(resource: Any) -> None:
    """Let requests finish for DrainSeconds, in which new clients are refused. Then have the server close the rest."""
    drain_ms = 1000 * int(resource.properties.get("DrainSeconds", DRAIN_S))
    for master in masters:
        os.kill(master.pid, signal.SIGQUIT)
        if master.wait(min(drain_ms, resource.stop_left_ms(10_000) // 2)) is None:
            resource.log_warning("closing the connections that are still open after DrainSeconds")
            resource.stop_processes(resource.stop_left_ms(1_000))


def client_endpoint(resource: Any) -> tuple[str, int]:
    """Return where the clients connect, so that a server at its connection limit counts as busy."""
    return resource.address_of_group(), int(resource.Port)


def is_alive(resource: Any) -> bool:
    """Check that nginx itself replies. Restarting it for a backend that is down would take its other sites down too."""
    strict = int(resource.FailOnServerError)
    try:
        answer = _status_line(resource, f"HEAD {resource.Path} HTTP/1.0", 10 if strict else 3)
    except TimeoutError:
        answer = ""
    except ConnectionResetError:
        answer = ""
        _status_line(resource, "HEAD / HTTP/1.1", 3)  # At its connection limit, nginx drops this one too.
    if answer.startswith("HTTP/") and answer[9:10] != "5":
        resource.clear_warning("path")
        return True
    problem = f"it answers {answer!r} for {resource.Path}" if answer else f"it does not answer for {resource.Path}"
    # nginx rejects an HTTP/1.1 request without a Host header itself, so this reply does not depend on a backend.
    if strict or not (answer or _status_line(resource, "HEAD / HTTP/1.1", 10)).startswith("HTTP/"):
        raise RuntimeError(problem)
    resource.raise_warning("path", problem)
    return True


def _status_line(resource: Any, request: str, limit_s: int) -> str:
    with socket.create_connection((resource.address_of_group(), int(resource.Port)), limit_s) as connection:
        connection.sendall(f"{request}\r\n\r\n".encode())
        if reply := connection.recv(4_096):
            return reply.decode(errors="replace").partition("\r")[0]
    raise ConnectionResetError("nginx closed the connection without a reply")


looks_alive = is_alive
