"""Node configuration file (``node.toml``), from which a node boots. Everything else is in the configuration database.

The manual page clussvc(8) shows the docstrings of the fields.
"""

from __future__ import annotations

import ipaddress
import json
import tomllib
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.model.user_input.text import NotUtf8, read_text
from clussvc.system.files import write_atomically

DEFAULT_FILE = Path("/etc/clussvc/node.toml")
DEFAULT_DATA = Path("/var/lib/clussvc")
DEFAULT_SOCKET = Path("/run/clussvc/admin.sock")
DEFAULT_PORT = 3343
DEFAULT_ADMIN_PORT = 3344
DEFAULT_PARALLEL_STARTS = 16
PARALLEL_STARTS_MAX = 1_000


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeConfig:
    """The validated contents of the node configuration file."""

    cluster: str
    """The name of the cluster, which is used only in messages."""
    cluster_id: str
    """The identity of the cluster."""
    node: str
    """The name of this node."""
    node_id: int
    """The number of this node."""
    addresses: tuple[str, ...]
    """This machine's address in each heartbeat network. The node announces changed addresses to the others."""
    port: int
    """The port for heartbeats (UDP) and for connections between nodes (TCP)."""
    admin_port: int
    """The TCP port for remote administration; 0 turns it off."""
    data: Path
    """The data directory."""
    socket: Path
    """The socket for local administration."""
    parallel_starts: int = DEFAULT_PARALLEL_STARTS
    """How many resources one monitor starts or stops at once: 1 to 1000, by default 16. Each counts for 0.2 s, or for
    up to 10 s while they overload the machine. A termination never waits.
    """
    quorum_device: str = ""
    """This node's path of the quorum disk, if it differs from the cluster's."""
    self_fence: tuple[str, ...] = ()
    """How the machine fences itself if it cannot terminate its resources. Each entry is ``sysrq``,
    ``watchdog[:DEVICE[:SECONDS]]``, or a shell command after which the machine must run nothing. If the list is empty
    or ``"none"``, the service only logs that self-fencing was needed.
    """

    @property
    def keys(self) -> Path:
        """Directory of the certificates and keys."""
        return self.data / "keys"

    @property
    def database(self) -> Path:
        """Path of the configuration database."""
        return self.data / "cluster.db"

    def log_directory(self, generation: int) -> Path:
        """Return the log directory of a quorum generation. It holds the Raft journal and snapshot, or the initial
        snapshot of a log on a quorum disk.
        """
        return self.data / (f"log-{generation}" if generation else "log")

    @property
    def run(self) -> Path:
        """Directory in which the monitors record what they must clean up."""
        return self.data / "run"


def cleanup_marker(path: Path) -> Path:
    """Return the marker file beside the configuration file. While it exists, only a cleanup may run."""
    return path.with_name(f"{path.name}.cleanup")


def refuse_half_cleaned(path: Path) -> None:
    """Raise ClusterError(``cleanup-unfinished``) if a cleanup of this node was started but not finished."""
    if cleanup_marker(path).exists():
        raise ClusterError(
            "cleanup-unfinished",
            "a cleanup of this node was started but not finished, so the node is unusable. Finish it with 'cluster "
            f"node force-cleanup NODE --force' (or 'clussvc forcecleanup --config {path}'); then this"
            " machine can join a cluster",
        )


def read_node_config(path: Path) -> NodeConfig:
    """Read and validate the configuration file.

    Raises ClusterError: ``node-file-missing``, ``cleanup-unfinished``, or ``node-file-bad`` with the file, the key and
    the expected value.
    """
    refuse_half_cleaned(path)
    try:
        text = path.read_bytes()
    except FileNotFoundError:
        raise ClusterError(
            "node-file-missing",
            f"{path} does not exist: this machine is not a member of a cluster. Create one with 'cluster create "
            "NAME', or join one with 'cluster join TOKEN'",
        ) from None
    except OSError as error:
        raise ClusterError("node-file-bad", f"cannot read {path}: {error.strerror}") from error
    try:
        values = tomllib.loads(read_text(text, path))
    except tomllib.TOMLDecodeError as error:
        raise ClusterError("node-file-bad", f"{path} is not valid TOML: {error}") from error
    except NotUtf8 as error:
        raise ClusterError("node-file-bad", f"{error}.") from error
    except ValueError as error:
        raise ClusterError("node-file-bad", f"{path}: {error}") from error
    return _check(path, values)


def _check(path: Path, values: dict[str, Any]) -> NodeConfig:
    def get(key: str, kind: type, default: object = None) -> Any:
        value = values.pop(key, default)
        if value is None:
            spelled = next((other for other in values if other.casefold() == key), None)
            reason = f"write {key} for {spelled}" if spelled else f"{key} is missing"
            raise ClusterError("node-file-bad", f"{path}: {reason}")
        if not isinstance(value, kind) or isinstance(value, bool):
            raise ClusterError("node-file-bad", f"{path}: {key} must be a {kind.__name__}, not {value!r}")
        return value

    addresses = get("addresses", list)
    try:
        checked = tuple(str(ipaddress.ip_address(address)) for address in addresses)
    except ValueError as error:
        raise ClusterError("node-file-bad", f"{path}: addresses: {error}") from error
    file = NodeConfig(
        cluster=get("cluster", str),
        cluster_id=get("cluster_id", str),
        node=get("node", str),
        node_id=get("node_id", int),
        addresses=checked,
        port=get("port", int, DEFAULT_PORT),
        admin_port=get("admin_port", int, DEFAULT_ADMIN_PORT),
        data=Path(get("data", str, str(DEFAULT_DATA))),
        socket=Path(get("socket", str, str(DEFAULT_SOCKET))),
        parallel_starts=get("parallel_starts", int, DEFAULT_PARALLEL_STARTS),
        self_fence=_texts(path, "self_fence", values.pop("self_fence", [])),
        quorum_device=get("quorum_device", str, ""),
    )
    for key in sorted(values):
        known = next((each.name for each in fields(NodeConfig) if each.name == key.casefold()), "")
        remedy = f"write {known}" if known else "remove it"
        raise ClusterError("node-file-bad", f"{path}: unknown key {key}; {remedy}")
    for key, place in (("data", file.data), ("socket", file.socket)):
        if not place.is_absolute():
            reason = f"{key} is {str(place)!r}; it must be an absolute path, beginning with /"
            raise ClusterError("node-file-bad", f"{path}: {reason}")
    if not file.addresses:
        raise ClusterError("node-file-bad", f"{path}: addresses is empty; name at least one address of this machine")
    if file.node_id < 1:
        raise ClusterError("node-file-bad", f"{path}: node_id is {file.node_id}; node numbers start at 1")
    if not 1 <= file.parallel_starts <= PARALLEL_STARTS_MAX:
        raise ClusterError(
            "node-file-bad",
            f"{path}: parallel_starts is {file.parallel_starts}; it must be in 1..{PARALLEL_STARTS_MAX}",
        )
    for key, port, least in (("port", file.port, 1), ("admin_port", file.admin_port, 0)):
        if not least <= port <= 65_535:
            raise ClusterError("node-file-bad", f"{path}: {key} is {port}; it must be in {least}..65535")
    return file


def _texts(path: Path, key: str, value: object) -> tuple[str, ...]:
    """Accept a list of strings or a single string."""
    texts = [value] if isinstance(value, str) else value
    if not isinstance(texts, list) or not all(isinstance(each, str) for each in texts):
        raise ClusterError("node-file-bad", f"{path}: {key} must be a list of strings, not {value!r}")
    return tuple(each for each in texts if each.strip().casefold() != "none")


def write_node_config(path: Path, file: NodeConfig) -> None:
    """Write the file atomically, readable only by its owner."""
    values = {key: value for key, value in asdict(file).items() if key != "quorum_device" or value}
    lines = (f"{key} = {json.dumps(value, default=str)}\n" for key, value in values.items())
    write_atomically(path, "".join(lines).encode(), mode=0o600)
