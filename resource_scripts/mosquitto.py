"""The MQTT broker Mosquitto at the group's address. Retained and queued messages move with the group.

    Folder      the data directory, written shortly after each change; a crash before that loses the change
    ConfigFile  further settings, without a listener; clients need 'password_file' or 'allow_anonymous true'

A relative path is resolved against the disk on which the resource depends.
"""

import os
import shutil
import socket
from typing import Any

from clussvc.plugin.types import package_hint

DEFAULTS = {"Folder": "mosquitto", "Port": 1883, "ConfigFile": "", "User": "mosquitto"}
KNOWN_PROPERTIES = tuple(DEFAULTS)
SUSPENDABLE = True  # It consists only of its processes.
END = "clussvc_end_of_check"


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
    if not shutil.which("mosquitto"):
        return f"there is no mosquitto on this node: install the package {package_hint('mosquitto')}"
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


def check_config(values: Any, trial: Any) -> str:
    """Have Mosquitto parse the configuration. It has no test mode, so an unknown last line keeps it from starting."""
    if (path := _config_file(values, trial)) is None:
        return ""
    if not path.is_file():
        return f"there is no file {path}: create it first, or correct ConfigFile"
    text = _configuration(values.get("Port", DEFAULTS["Port"]), "127.0.0.1", trial.folder, path)
    written, user = trial.write("mosquitto.conf", f"{text}{END} 1\n"), str(values.get("User", DEFAULTS["User"]))
    trial.give_to(user)
    output = trial.run(["mosquitto", "-c", written], user=user).output
    return "" if END in output else f"Mosquitto rejects ConfigFile: {output.partition('Error found at')[0] or output}"


def _configuration(port: Any, address: str, folder: Any, further: Any) -> str:
    lines = [f"listener {port} {address}", "connection_messages false", "log_type error"]
    lines += ["persistence true", f"persistence_location {folder}/", "autosave_on_changes true", "autosave_interval 1"]
    return "\n".join([*lines, further.read_text("utf-8-sig") if further else "", ""])


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Write the configuration and start Mosquitto."""
    folder = resource.folder_on_disk(resource.Folder, resource.User)
    further = resource.path_on_disk(resource.ConfigFile) if resource.ConfigFile else None
    path = resource.runtime_folder(resource.User) / "mosquitto.conf"  # Not on the disk, which may be full.
    path.unlink(missing_ok=True)
    with path.open("x") as settings:
        settings.write(_configuration(resource.Port, resource.address_of_group(), folder, further))
    resource.start_process(["mosquitto", "-c", path], user=resource.User)
    resource.wait_until(lambda: is_alive(resource), every_ms=20)


def offline(resource: Any) -> None:
    """Stop cleanly, so that the server saves its data."""
    resource.stop_processes(resource.stop_left_ms())


def client_endpoint(resource: Any) -> tuple[str, int]:
    """Return where the clients connect, so that a server at its connection limit counts as busy."""
    return resource.address_of_group(), int(resource.Port)


def is_alive(resource: Any) -> bool:
    """Check that the broker replies to CONNECT, whether it accepts the client or not."""
    with socket.create_connection((resource.address_of_group(), int(resource.Port)), 10) as connection:
        connection.sendall(b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x0a\x00\x00")
        if reply := connection.recv(4):
            return reply.startswith(b"\x20")
    raise ConnectionResetError("Mosquitto closed the connection without a reply")


looks_alive = is_alive
