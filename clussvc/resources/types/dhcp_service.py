"""DHCP Service: Kea at the address of the group, with its leases on the disk of the group.

Clients know their server by that address, so they renew their leases wherever it is. Kea does not wait for the disk
before it answers; the folder is marked so that the file system does, or an address could be given twice after a crash.
"""

from __future__ import annotations

import json
import re
import socket
from collections.abc import Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.linux import rtnetlink
from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.places import data_folder, on_disk, runtime_folder
from clussvc.resources.types.server import Server, Values, items
from clussvc.resources.types.server_checks import missing_folder, rejection
from clussvc.resources.types.trial import Trial

ASK_LIMIT_S: Final = 10.0
ANSWER_BYTES_MAX: Final = 65_536
FOLDERS: Final = ("KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR", "KEA_CONTROL_SOCKET_DIR")
SCOPE: Final = "192.0.2.0/24 192.0.2.100-192.0.2.199 routers=192.0.2.1"


class DHCPService(Server):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="DHCP Service",
        description="A DHCP server for IPv4 (Kea) whose leases follow the group.",
        private=(
            PropertyInfo(
                name="Scopes",
                kind="M",
                required=True,
                doc=f"Each a network, its ranges, and options by Kea's names, which may be repeated: {SCOPE}.",
            ),
            PropertyInfo(name="Reservations", kind="M", default=(), doc="Each HARDWARE-ADDRESS=ADDRESS."),
            PropertyInfo(name="LeaseTime", kind="D", default=86_400, minimum=10, doc="In seconds."),
            PropertyInfo(
                name="DatabasePath",
                kind="S",
                default="dhcp",
                doc="The folder of the leases: absolute, or from the mount point of the disk on which it depends.",
            ),
            PropertyInfo(name="Settings", kind="S", default="", doc="Further members of Kea's Dhcp4, as JSON."),
        ),
        required_dependencies=("IP Address",),
    )
    programs: ClassVar[Mapping[str, str]] = {"kea-dhcp4": "kea-dhcp4-server", "chattr": "e2fsprogs"}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """All of it can be read, and fits together."""
        try:
            _served(values)
        except ValueError as error:
            return [str(error)]
        return ()

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Run ``kea-dhcp4 -t``, without an interface, which this node need not have yet."""
        path = trial.write("kea.json", json.dumps(_configuration(values, [], trial.folder, trial.folder), indent=1))
        trial.folder.chmod(0o750)  # Kea 2.6.3 and later require that of the directory of the control socket.
        done = trial.run(["kea-dhcp4", "-t", str(path)], environment=_environment(trial.folder, trial.folder))
        if done.status:
            # Positions refer to a file that the administrator never sees.
            return rejection(trial, "Kea", re.sub(r" ?\(\S*:\d+:\d+\)", "", done.output.rpartition("\n")[2]))
        return missing_folder(trial, "DatabasePath", str(values["DatabasePath"]), is_created=True)

    def start(self) -> None:
        """With settings that are written anew."""
        folder = data_folder(self.resource, self.text("DatabasePath"), mode=0o750)
        if self.resource.run(["chattr", "+S", str(folder), *map(str, folder.glob("leases.csv"))]).status:
            self.resource.log_warning(f"{folder} cannot be marked synchronous: a crash may lose the newest leases")
        # The numbers in these files may mean other processes by now.
        for stale in (*folder.glob("*.pid"), *runtime_folder(self.resource).glob("*.pid")):
            stale.unlink()
        words = ["kea-dhcp4", "-c", str(self._write(self._configuration()))]
        self.resource.start_process(words, environment=self._environment)

    def reload(self, changed: Sequence[str]) -> bool:
        """Other scopes and reservations count at once, if Kea has nothing against them."""
        if "databasepath" in map(str.casefold, changed):
            return False
        configuration = self._configuration()
        self._command("config-test", configuration)
        self._write(configuration)
        return self._command("config-reload")

    def ask(self) -> bool:
        """Whether it answers."""
        return self._command("status-get")

    def _command(self, name: str, arguments: object = None) -> bool:
        with socket.socket(socket.AF_UNIX) as asking, asking.makefile("rb") as answers:
            asking.settimeout(ASK_LIMIT_S)
            asking.connect(str(runtime_folder(self.resource) / "kea.sock"))
            asking.sendall(json.dumps({"command": name, "arguments": arguments or {}}).encode())
            answer = json.loads(answers.read(ANSWER_BYTES_MAX))
        if answer["result"]:
            raise ClusterError("command-failed", f"Kea says: {answer.get('text')}")
        return True

    def _configuration(self) -> dict[str, Any]:
        return _configuration(self.values, [self._card()], self._folder, runtime_folder(self.resource))

    def _write(self, configuration: Mapping[str, Any]) -> Path:
        path = runtime_folder(self.resource) / "kea.json"
        write_whole(path, json.dumps(configuration, indent=1).encode(), mode=0o600)
        return path

    def _card(self) -> str:
        having = {each.index for each in rtnetlink.addresses() if str(each.address) == self.address}
        for link in rtnetlink.links():
            if link.index in having:
                return f"{link.name}/{self.address}"
        raise ClusterError("no-provider", f"{self.address} is no IPv4 address here: let it depend on an IP Address")

    @property
    def _folder(self) -> Path:
        return on_disk(self.resource, self.text("DatabasePath"))

    @property
    def _environment(self) -> dict[str, str]:
        return _environment(self._folder, runtime_folder(self.resource))


def _environment(data: Path, runtime: Path) -> dict[str, str]:
    return {**dict.fromkeys(FOLDERS, str(runtime)), "KEA_DHCP_DATA_DIR": str(data)}


def _configuration(values: Values, interfaces: Sequence[str], data: Path, runtime: Path) -> dict[str, Any]:
    return {
        "Dhcp4": {
            "loggers": [{"name": "kea-dhcp4", "severity": "WARN", "output_options": [{"output": "stderr"}]}],
            **_served(values),
            "interfaces-config": {"interfaces": list(interfaces), "service-sockets-require-all": True},
            "control-socket": {"socket-type": "unix", "socket-name": str(runtime / "kea.sock")},
            "lease-database": {"type": "memfile", "persist": True, "name": str(data / "leases.csv")},
        }
    }


def _served(values: Values) -> dict[str, Any]:
    """Raises ValueError."""
    scopes: dict[IPv4Network, dict[str, Any]] = {}
    for text in items(values, "Scopes"):
        try:
            network, scope = _scope(text)
        except ValueError as error:
            raise ValueError(f"Scopes: {text!r}: {error}; write a scope such as {SCOPE}") from None
        if any(map(network.overlaps, scopes)):
            raise ValueError(f"Scopes: {network} overlaps another one; give a network once, with all its ranges")
        scopes[network] = scope
    for text in items(values, "Reservations"):
        card, _, address = (part.strip() for part in text.partition("="))
        try:
            hardware = bytes.fromhex(re.sub("[:.-]", "", card))
            (scope,) = (scopes[each] for each in scopes if len(hardware) == 6 and IPv4Address(address) in each)
        except ValueError:
            raise ValueError(f"Reservations: {text!r} must be like 02:00:00:00:00:01=ADDRESS, within a scope") from None
        scope["reservations"].append({"hw-address": hardware.hex(":"), "ip-address": address})
    try:
        further = {**json.loads(str(values["Settings"]) or "{}")}
    except (ValueError, TypeError) as error:
        raise ValueError(f'Settings: {error}; write an object such as {{"authoritative": true}}') from None
    return {"valid-lifetime": values["LeaseTime"], "subnet4": list(scopes.values()), **further}


def _scope(text: str) -> tuple[IPv4Network, dict[str, Any]]:
    first, *words = re.sub(r"\s*([-=])\s*", r"\1", text).split()
    network, pools, options = IPv4Network(first), [], dict[str, list[str]]()
    for word in words:
        name, is_option, value = word.partition("=")
        if is_option:
            options.setdefault(name, []).append(value)
            continue
        low, high = map(IPv4Address, word.partition("-")[::2])
        if not network[0] < low <= high < network[-1]:
            raise ValueError(f"{word} is no range within {network}")
        pools.append({"pool": word})
    return network, {
        "id": int(network[0]),  # Leases name it, so it must not change with the order of the scopes.
        "subnet": str(network),
        "pools": pools,
        "option-data": [{"name": name, "data": ",".join(data)} for name, data in options.items()],
        "reservations": [],
    }
