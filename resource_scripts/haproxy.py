"""HAProxy with your own configuration, in which the group's address is "${CLUSSVC_ADDRESS}".

    ConfigFile  the configuration file, which only root may be able to change
    Port        a port on which it listens at that address; backends that are down do not fail the resource

DrainSeconds (5) is how long a stop waits for open connections.
A relative path is resolved against the disk on which the resource depends.
"""

import os
import shutil
import signal
import socket
from typing import Any

DRAIN_S = 5
DEFAULTS = {"ConfigFile": "/etc/haproxy/haproxy.cfg", "Port": 80}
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
    return ""


def claims(values: Any) -> str:
    """Name what no other resource may use."""
    return f"port:{values.get('Port', DEFAULTS['Port'])}"


def ready(values: Any) -> str:
    """Check the prerequisites on this node."""
    if not shutil.which("haproxy"):
        return "there is no haproxy on this node: install the package haproxy"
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
    remedy = "Move it to a directory that only root can change, such as /etc/haproxy, and give it to root"
    return reason and f"HAProxy starts as root, so it cannot use the ConfigFile {path}: {reason}. {remedy}"


def check_config(values: Any, trial: Any) -> str:
    """Run 'haproxy -c'."""
    if (path := _config_file(values, trial)) is None:
        return ""
    if problem := _exposure(path):
        return problem
    address = next((str(each.Address).partition("/")[0] for each in trial.providers("IP Address")), "127.0.0.1")
    done = trial.run(["haproxy", "-c", "-f", path], environment={"CLUSSVC_ADDRESS": address}, folder="/")
    if not done.status or (not trial.online and "No such file" in done.output):
        return ""
    alerts = [line.partition(" : ")[2] for line in done.output.splitlines() if line.startswith("[ALERT]")]
    return f"HAProxy rejects ConfigFile: {' '.join(alerts) or done.output}"


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Start HAProxy. With -dR it does not share its ports with an instance that is already running."""
    settings = resource.path_on_disk(resource.ConfigFile)
    if problem := _exposure(settings):
        raise RuntimeError(problem)
    argv = ["haproxy", "-db", "-dR", "-f", settings]
    masters.append(resource.start_process(argv, environment={"CLUSSVC_ADDRESS": resource.address_of_group()}))
    resource.wait_until(lambda: is_alive(resource), every_ms=20)


def offline(resource: Any) -> None:
    """Let requests finish for DrainSeconds, in which new clients are refused. Then have the server close the rest."""
    drain_ms = 1000 * int(resource.properties.get("DrainSeconds", DRAIN_S))
    for master in masters:
        os.kill(master.pid, signal.SIGUSR1)
        if master.wait(min(drain_ms, resource.stop_left_ms(10_000) // 2)) is None:
            resource.log_warning("closing the connections that are still open after DrainSeconds")
            resource.stop_processes(resource.stop_left_ms(1_000))


def client_endpoint(resource: Any) -> tuple[str, int]:
    """Return where the clients connect, so that a server at its connection limit counts as busy."""
    return resource.address_of_group(), int(resource.Port)


def is_alive(resource: Any) -> bool:
    """Check that HAProxy listens. A stuck one is killed by its own watchdog."""
    socket.create_connection((resource.address_of_group(), int(resource.Port)), 10).close()
    return True


looks_alive = is_alive
