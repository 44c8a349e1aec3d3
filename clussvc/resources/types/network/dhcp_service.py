"""DHCP Service resource type: Kea at the group's address, with its leases on the group's disk.

Clients know their server by that address, so they can renew their leases after a failover. Kea does not sync its lease
file before it replies. The directory is therefore marked synchronous; otherwise an address could be leased twice after
a crash.
"""

from __future__ import annotations

import json
import re
import socket
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk import apparmor
from clussvc.plugin.sdk.paths import data_directory, on_disk, require_root_only, runtime_directory
from clussvc.plugin.sdk.server import ServerType, Values, items
from clussvc.plugin.sdk.server_checks import rejection, root_only_directory
from clussvc.plugin.types.config_check import CANNOT_CHECK, Trial
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.state.hooks.results import HostNeeds, HostServer, Verdict
from clussvc.state.hooks.views import Change, NodeView, ResourceView
from clussvc.state.resources.addresses import parse_address
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath
from clussvc.system.net import rtnetlink
from clussvc.system.net.patient_socket import PatientSocket

QUERY_TIMEOUT_S: Final = 10.0
REPLY_BYTES_MAX: Final = 65_536
DIRECTORY_VARIABLES: Final = ("KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR", "KEA_CONTROL_SOCKET_DIR")
EXAMPLE_SCOPE: Final = "192.0.2.0/24 192.0.2.100-192.0.2.199 routers=192.0.2.1"


class DHCPService(ServerType):
    """A Kea DHCPv4 server that moves with its group."""

    claimed: ClassVar = {"DatabasePath": "directory"}
    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="DHCP Service",
        description="A DHCP server for IPv4 (Kea) whose leases move with the group.",
        private=(
            PropertyInfo(
                name="Scopes",
                kind="M",
                required=True,
                doc=f"Each a network, its ranges, and options by Kea's names, which may be repeated: {EXAMPLE_SCOPE}.",
                syntax="settings",
                item_start=r"[0-9.]+/[0-9]+(\s+[0-9]|\s+[\w-]+=|$)",
            ),
            PropertyInfo(name="Reservations", kind="M", default=(), doc="Each HARDWARE-ADDRESS=ADDRESS."),
            PropertyInfo(
                name="LeaseTime", kind="D", default=86_400, minimum=10, doc="The lease time in seconds.", unit="s"
            ),
            PropertyInfo(
                name="DatabasePath",
                kind="S",
                default="dhcp",
                doc="The lease directory: absolute, or relative to the mount point of the disk on which the "
                "resource depends.",
                reloadable=False,
                syntax="path",
                locates_data=True,
            ),
            PropertyInfo(name="Settings", kind="S", default="", doc="Further members of Kea's Dhcp4 object, as JSON."),
        ),
        required_dependencies=("IP Address",),
        version=3,
        reloadable=True,
    )
    processes_only = True
    programs: ClassVar[Mapping[str, str]] = {"kea-dhcp4": "kea-dhcp4-server", "chattr": "e2fsprogs"}

    @classmethod
    def check(cls, values: Values) -> Sequence[str]:
        """Check the syntax and consistency of the properties."""
        try:
            _subnet_settings(values)
        except ValueError as error:
            return [str(error)]
        return ()

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Refuse ranges that contain the cluster's own addresses."""
        return _range_conflicts(change.new) if change.concerns("Scopes") else ()

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the machine's own server. ``ready`` checks its AppArmor profiles."""
        units = ("kea-dhcp4-server.service", "kea-dhcp4.service")
        return HostNeeds(server=HostServer(name="Kea", units=units, programs=("kea-dhcp4", "kea-lfc")))

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that Kea is installed, and that AppArmor lets it use its files."""
        denials = _denials(GuardedPath(str(values["DatabasePath"])), apparmor.ANY_RUNTIME_DIRECTORY)
        return [*super().ready(values), *filter(None, denials)]

    @classmethod
    def check_config(cls, values: Values, trial: Trial) -> Sequence[str]:
        """Run ``kea-dhcp4 -t`` without an interface, since this node may not have the address yet."""
        if denial := apparmor.denial("kea-dhcp4", [apparmor.for_config_checks()]):
            raise ClusterError(CANNOT_CHECK, denial)
        path = trial.write("kea.json", json.dumps(_configuration(values, [], trial.folder, trial.folder), indent=1))
        trial.folder.chmod(0o750)  # Kea 2.6.3 and later require that of the directory of the control socket.
        done = trial.run(["kea-dhcp4", "-t", str(path)], environment=_environment(trial.folder, trial.folder))
        if done.status:
            # Positions refer to a file that the administrator never sees.
            return rejection(trial, "Kea", re.sub(r" ?\(\S*:\d+:\d+\)", "", done.output.rpartition("\n")[2]))
        return root_only_directory(trial, "DatabasePath", str(values["DatabasePath"]))

    def start(self) -> None:
        """Write the configuration and start Kea."""
        directory = data_directory(self.resource, self.text("DatabasePath"), mode=0o750)
        require_root_only("DatabasePath", directory)
        of_server, of_cleanup = _denials(directory, runtime_directory(self.resource))
        if of_server:
            raise ClusterError("not-ready", "; ".join(filter(None, (of_server, of_cleanup))))
        if of_cleanup:
            self.resource.raise_warning("apparmor", f"the lease file will grow without limit, because {of_cleanup}")
        if self.resource.run(["chattr", "+S", str(directory), *map(str, directory.glob("leases.csv"))]).status:
            self.resource.log_warning(f"{directory} cannot be marked synchronous: a crash may lose the newest leases")
        # The process ids in these files may have been reused.
        for stale in (*directory.glob("*.pid"), *runtime_directory(self.resource).glob("*.pid")):
            stale.unlink()
        args = ["kea-dhcp4", "-c", str(self._write(self._configuration()))]
        self.resource.start_process(args, environment=self._environment)

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply new scopes and reservations at once, if Kea accepts them."""
        if DHCPService.info.needing_restart(changed):
            return False
        configuration = self._configuration()
        self._command("config-test", configuration)
        self._write(configuration)
        return self._command("config-reload")

    def health_check(self) -> bool:
        """Query Kea's status through its control socket."""
        return self._command("status-get")

    def _command(self, name: str, arguments: object = None) -> bool:
        raise_if_aborted()
        with PatientSocket(socket.AF_UNIX) as connection, connection.makefile("rb") as answers:
            connection.settimeout(QUERY_TIMEOUT_S)
            connection.connect(str(runtime_directory(self.resource) / "kea.sock"))
            connection.sendall(json.dumps({"command": name, "arguments": arguments or {}}).encode())
            answer = json.loads(answers.read(REPLY_BYTES_MAX))
        if answer["result"]:
            raise ClusterError("command-failed", f"Kea reports: {answer.get('text')}")
        return True

    def _configuration(self) -> dict[str, Any]:
        return _configuration(self.values, [self._interface()], self._lease_directory, runtime_directory(self.resource))

    def _write(self, configuration: Mapping[str, Any]) -> Path:
        path = runtime_directory(self.resource) / "kea.json"
        write_atomically(path, json.dumps(configuration, indent=1).encode(), mode=0o600)
        return path

    def _interface(self) -> str:
        having = {each.index for each in rtnetlink.addresses() if str(each.address) == self.address}
        for link in rtnetlink.links():
            if link.index in having:
                return f"{link.name}/{self.address}"
        raise ClusterError(
            "no-provider",
            f"{self.address} is not an IPv4 address of this node: make the resource depend on an IP Address",
        )

    @property
    def _lease_directory(self) -> Path:
        return on_disk(self.resource, self.text("DatabasePath"))

    @property
    def _environment(self) -> dict[str, str]:
        return _environment(self._lease_directory, runtime_directory(self.resource))


def _denials(data: Path, runtime: Path) -> tuple[str, str]:
    """Return what AppArmor denies the server, and what it denies kea-lfc, which compacts the lease file."""
    rules = [apparmor.in_runtime_directory(runtime, "{kea.*,logger_lockfile}", "logger_lockfile"), apparmor.OUTPUT_RULE]
    if data.is_absolute():
        rules.insert(0, apparmor.below(data, "leases.csv*", "leases.csv"))
    optional = replace(apparmor.for_config_checks(), example=None)
    return apparmor.denial("kea-dhcp4", [*rules, optional]), apparmor.denial("kea-lfc", rules)


def _environment(data: Path, runtime: Path) -> dict[str, str]:
    return {**dict.fromkeys(DIRECTORY_VARIABLES, str(runtime)), "KEA_DHCP_DATA_DIR": str(data)}


def _configuration(values: Values, interfaces: Sequence[str], data: Path, runtime: Path) -> dict[str, Any]:
    return {
        "Dhcp4": {
            "loggers": [{"name": "kea-dhcp4", "severity": "WARN", "output_options": [{"output": "stderr"}]}],
            **_subnet_settings(values),
            "interfaces-config": {"interfaces": list(interfaces), "service-sockets-require-all": True},
            "control-socket": {"socket-type": "unix", "socket-name": str(runtime / "kea.sock")},
            "lease-database": {"type": "memfile", "persist": True, "name": str(data / "leases.csv")},
        }
    }


def _subnet_settings(values: Values) -> dict[str, Any]:
    """Return the part of Kea's configuration that comes from the properties. Raises ValueError."""
    scopes: dict[IPv4Network, dict[str, Any]] = {}
    for text in items(values, "Scopes"):
        try:
            network, scope = _scope(text)
        except ValueError as error:
            raise ValueError(f"Scopes: {text!r}: {error}; write a scope such as {EXAMPLE_SCOPE}") from None
        if any(map(network.overlaps, scopes)):
            raise ValueError(f"Scopes: {network} overlaps another one; give a network once, with all its ranges")
        scopes[network] = scope
    for text in items(values, "Reservations"):
        mac, _, address = (part.strip() for part in text.partition("="))
        try:
            hardware = bytes.fromhex(re.sub("[:.-]", "", mac))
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
    first, *args = re.sub(r" ?([-=]) ?", r"\1", " ".join(text.split())).split()
    network, pools, options = IPv4Network(first), [], dict[str, list[str]]()
    for token in args:
        name, is_option, value = token.partition("=")
        if is_option:
            options.setdefault(name, []).append(value)
            continue
        low, high = map(IPv4Address, token.partition("-")[::2])
        if not network[0] < low <= high < network[-1]:
            raise ValueError(f"{token} is not a range within {network}")
        pools.append({"pool": token})
    return network, {
        "id": int(network[0]),  # Leases refer to the id, so it must not change with the order of the scopes.
        "subnet": str(network),
        "pools": pools,
        "option-data": [{"name": name, "data": ",".join(data)} for name, data in options.items()],
        "reservations": [],
    }


def _range_conflicts(server: ResourceView) -> Iterator[Verdict]:
    reserved = {item.partition("=")[2].strip() for item in server.items("Reservations")}
    users = {text: f"node {node.name}" for node in server.cluster.nodes for text in node.addresses}
    users |= {
        text: f"resource {other.name}" for other in server.cluster.resources() for text in other.claimed("address")
    }
    addresses = (parse_address(text) for text in users if text not in reserved)
    used = sorted(address for address in addresses if isinstance(address, IPv4Address))
    for first, last in re.findall(r"([0-9.]{7,15})\s*-\s*([0-9.]{7,15})", " ".join(server.items("Scopes"))):
        low, high = parse_address(first), parse_address(last)
        if not isinstance(low, IPv4Address) or not isinstance(high, IPv4Address):
            continue  # ``check`` reports it.
        if inside := [f"{address} ({users[str(address)]})" for address in used if low <= address <= high]:
            reason = f"the range {first}-{last} contains {', '.join(inside)}; leave the cluster's addresses out of it"
            yield Verdict.refusal("Scopes", reason)
