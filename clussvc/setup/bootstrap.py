"""Node bootstrap: creating a cluster, joining one, and the state that is read at every start.

The data directory of a node:

```
  keys/        see clussvc.consensus.transport.key_ring (mode 0600)
  birth.json   the bootstrap record: founder or joiner, and the known members
  boot         the boot counter, incremented and synced at every start
  log/         journal and snapshot of the replicated log; log-N/ for later quorum generations
  conversion/  only while data of an earlier release are being converted
  cluster.db   configuration and event history
  run/         what the resource monitors must clean up
  machine      the VM Generation ID; see rollback_detection.py, also for ``forgotten`` and ``<data>.past``
  service.log
  lock         held while the service runs
```

Cluster creation starts here. A lock file in the data directory allows only a single instance of the service.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import secrets
import select
import shlex
import signal
import time
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.consensus.raft.persistence.snapshot_file import decode_snapshot
from clussvc.consensus.transport.authority import Authority, KeyPair, NodeIdentity, new_signing_request, signed_by
from clussvc.consensus.transport.heartbeats import KEY_BYTES
from clussvc.consensus.transport.join_token import parse_token
from clussvc.consensus.transport.key_ring import HISTORY_FILES
from clussvc.consensus.transport.request import request_join
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import GroupId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.settings import find_profile
from clussvc.resources.catalogue import built_in_declarations
from clussvc.setup.extensions import call_extensions
from clussvc.setup.node_config import NodeConfig, read_node_config, refuse_half_cleaned, write_node_config
from clussvc.setup.quorum_choice import QuorumRequest, choose
from clussvc.state.apply.quorum.change import check_quorum
from clussvc.state.checks.names import check_name
from clussvc.state.updates import CreateCluster
from clussvc.system import codec
from clussvc.system.files import write_atomically
from clussvc.system.host.time_zone import local_zone_name
from clussvc.system.process.procfs import environment_of, other_processes
from clussvc.system.syscalls import pidfd_open, pidfd_send_signal

CLUSTER_GROUP = GroupId("cluster-group")
INITIAL_SNAPSHOT_NAME = "beginning"
"""File with the snapshot from which a node joined the log on a quorum disk, unless that is the cluster's first log."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Bootstrap:
    """The bootstrap record (``birth.json``): whether this node created or joined the cluster, and its known members.

    It is written before the node configuration file.
    """

    profile: str
    members: dict[int, tuple[str, tuple[str, ...], int]]
    """Name, addresses and port of every known member, including this node."""
    joining: bool
    found: CreateCluster | None
    """The first update of the log, on the node that created the cluster; otherwise None."""
    quorum: Quorum = field(default_factory=Quorum)
    """The quorum whose log this node takes part in."""
    log_made: bool = False
    """Set once the journal has been created. From then on a missing journal is data loss, not a first start."""


def create_cluster(
    path: Path,
    file: NodeConfig,
    *,
    profile: str,
    wanted: QuorumRequest | None = None,
    cluster_address: str = "",
    cluster_interface: str = "",
) -> Quorum:
    """Make this machine the first node of a new cluster, without starting it.

    Returns the chosen quorum, by default a majority node set. Raises ClusterError: ``already-a-node``,
    ``unknown-profile``, ``write-failed``, and the errors of ``quorum_choice.choose``.
    """
    profile = find_profile(profile).setting
    for kind, name in (("cluster", file.cluster), ("node", file.node)):
        if bad := check_name(kind, name):
            raise ClusterError(bad.code, bad.message)
    refuse_second_cluster(path, file.data)
    call_extensions(path, "check", file.cluster, file.node)
    quorum = choose(wanted, file) if wanted is not None else Quorum()
    if bad := check_quorum(quorum):
        raise ClusterError(bad.code, bad.message)
    authority = Authority.create(cluster_id=file.cluster_id, cluster_name=file.cluster)
    key, request = new_signing_request(file.node)
    certificate = authority.sign_node_request(request, node_id=file.node_id, node_name=file.node)
    write_keys(file, authority.pair, KeyPair(certificate=certificate, key=key), secrets.token_bytes(KEY_BYTES), {})
    found = CreateCluster(
        name=file.cluster,
        timing_profile=profile,
        node_name=file.node,
        addresses=file.addresses,
        port=file.port,
        admin_port=file.admin_port,
        utc_offset_min=-time.timezone // 60,
        time_zone=local_zone_name(),
        group=CLUSTER_GROUP,
        quorum=quorum if quorum != Quorum() else None,
        level=LEVEL_MAX,
        types=built_in_declarations(),
        cluster_address=cluster_address,
        cluster_interface=cluster_interface,
    )
    members = {file.node_id: (file.node, file.addresses, file.port)}
    write_bootstrap(file, Bootstrap(profile=profile, members=members, joining=False, found=found, quorum=quorum))
    write_node_config(path, file)
    call_extensions(path, "joined", file.cluster, file.node)
    return quorum


def new_cluster_id() -> str:
    """Return a new unique cluster id."""
    return uuid.uuid4().hex


def join_cluster(path: Path, token_text: str, file: NodeConfig) -> NodeConfig:
    """Make this machine a node of an existing cluster. The cluster name and node id in ``file`` are replaced by the
    cluster's.

    Raises ClusterError: ``already-a-node``, ``bad-token``, ``token-refused``, and any refusal from the cluster.
    """
    token = parse_token(token_text)
    refuse_second_cluster(path, file.data, token.cluster)
    call_extensions(path, "check", token.cluster, file.node)
    key, request = new_signing_request(file.node)
    question = {
        "token": token.id,
        "secret": token.secret,
        "node": file.node,
        "addresses": list(file.addresses),
        "port": file.port,
        "admin_port": file.admin_port,
        "request": request.decode(),
        "level": LEVEL_MAX,
        "cluster": file.cluster,
    }
    admitted_by: list[NodeIdentity] = []
    answer, authority = request_join(
        token.contacts,
        authority_sha256=token.authority_sha256,
        check_member=admitted_by.append,
        request=json.dumps(question).encode(),
    )
    reply = _read_reply(answer)
    joined = _as_joined(file, reply, authority, admitted_by[-1].cluster_id)
    node_pair = KeyPair(certificate=reply["certificate"].encode(), key=key)
    write_keys(
        joined,
        KeyPair(certificate=authority, key=reply["authority_key"].encode()),
        node_pair,
        bytes.fromhex(reply["heartbeat_key"]),
        {name: bytes.fromhex(content) for name, content in reply.get("heritage", {}).items()},
    )
    members = {int(n): (m[0], tuple(m[1]), int(m[2])) for n, m in reply["members"].items()}
    quorum = quorum_from_json(reply.get("quorum"))
    write_bootstrap(
        joined, Bootstrap(profile=reply["profile"], members=members, joining=True, found=None, quorum=quorum)
    )
    write_node_config(path, joined)
    call_extensions(path, "joined", joined.cluster, joined.node)
    return joined


def _read_reply(answer: bytes) -> dict[str, Any]:
    try:
        reply = json.loads(answer)
    except ValueError:
        reply = None
    if not isinstance(reply, dict):
        raise ClusterError("join-failed", "the member's reply cannot be read", remote=True)
    if "error" in reply:
        raise ClusterError(str(reply.get("code", "join-refused")), str(reply["error"]), remote=True)
    return reply


def _as_joined(file: NodeConfig, reply: dict[str, Any], authority: bytes, cluster_id: str) -> NodeConfig:
    if not signed_by(reply["certificate"].encode(), authority):
        raise ClusterError(
            "join-failed",
            "the certificate in the reply is not signed by the cluster's certificate authority",
            remote=True,
        )
    return replace(file, cluster=reply["cluster"], cluster_id=cluster_id, node_id=int(reply["node_id"]))


def refuse_second_cluster(path: Path, data: Path, wanted: str = "") -> None:
    """Raise ClusterError(``already-a-node``) if this machine is already a node."""
    refuse_half_cleaned(path)
    for sign in (path, data / "birth.json"):
        if sign.exists():
            name, node = "", "NODE"
            with contextlib.suppress(ClusterError, OSError, ValueError):
                file = read_node_config(path)
                name, node = f" {file.cluster!r}", shlex.quote(file.node)
            target = f", so it cannot be set up again for {wanted!r}" if wanted else ""
            raise ClusterError(
                "already-a-node",
                f"this machine is already a node of the cluster{name} ({sign} exists){target}."
                " If it was evicted, or should leave that cluster, stop its service if that runs (systemctl stop"
                f" clussvc), and run 'cluster node force-cleanup {node} --force'",
            )


def write_keys(
    file: NodeConfig, authority: KeyPair, node: KeyPair, heartbeat_key: bytes, heritage: Mapping[str, bytes]
) -> None:
    """Create the data directory and write the keys into it."""
    file.data.mkdir(parents=True, exist_ok=True, mode=0o700)
    file.keys.mkdir(exist_ok=True, mode=0o700)
    for name, content in (
        ("ca.pem", authority.certificate),
        ("ca.key", authority.key),
        ("node.pem", node.certificate + heritage.get("links.pem", b"")),
        ("node.key", node.key),
        ("heartbeat.key", heartbeat_key),
        *((name, heritage[name]) for name in HISTORY_FILES if heritage.get(name)),
    ):
        write_atomically(file.keys / name, content, mode=0o600)


# --- Bootstrap record and boot counter --------------------------------------------------------------------------------


def write_bootstrap(file: NodeConfig, bootstrap: Bootstrap) -> None:
    """Write birth.json."""
    content = {
        "profile": bootstrap.profile,
        "members": {str(n): member for n, member in bootstrap.members.items()},
        "joining": bootstrap.joining,
        "log_made": bootstrap.log_made,
        "quorum": quorum_to_json(bootstrap.quorum),
        "found": _found_to_json(bootstrap.found) if bootstrap.found else None,
    }
    write_atomically(file.data / "birth.json", json.dumps(content, indent=2).encode(), mode=0o600)


def read_bootstrap(file: NodeConfig) -> Bootstrap:
    """Read birth.json.

    Raises ClusterError(``birth-damaged``).
    """
    path = file.data / "birth.json"
    try:
        content = json.loads(path.read_bytes())
        found = content["found"]
        return Bootstrap(
            profile=content["profile"],
            members={int(n): (m[0], tuple(m[1]), int(m[2])) for n, m in content["members"].items()},
            joining=content["joining"],
            log_made=content["log_made"],
            quorum=quorum_from_json(content.get("quorum")),
            found=_read_found(found) if found else None,
        )
    except (OSError, ValueError, KeyError, TypeError, IndexError) as error:
        raise ClusterError(
            "birth-damaged",
            f"{path} is missing or damaged ({error_text(error)}); restore it from a backup, or evict the node "
            f"from another one ('cluster node evict {file.node}'), clean it up ('cluster node force-cleanup"
            f" {file.node} --force'), and join again",
        ) from error


def _found_to_json(found: CreateCluster) -> dict[str, Any]:
    quorum = quorum_to_json(found.quorum) if found.quorum else None
    return {**asdict(replace(found, types=())), "quorum": quorum, "types": codec.to_plain(found.types)}


def _read_found(found: dict[str, Any]) -> CreateCluster:
    quorum = quorum_from_json(found["quorum"]) if found.get("quorum") else None
    types = tuple(codec.from_plain(TypeDeclaration, each) for each in found.get("types", ()))
    return CreateCluster(**{**found, "addresses": tuple(found["addresses"]), "quorum": quorum, "types": types})


def quorum_to_json(quorum: Quorum) -> dict[str, Any]:
    """Convert a quorum to its JSON form."""
    return {**asdict(quorum), "kind": quorum.kind.value}


def quorum_from_json(content: dict[str, Any] | None) -> Quorum:
    """Convert the JSON form back to a quorum. A missing one means a majority node set, once the only kind.

    Raises ValueError or TypeError for invalid content.
    """
    return Quorum(**{**content, "kind": QuorumKind(content["kind"])}) if content else Quorum()


def read_database(file: NodeConfig) -> tuple[int, Config] | None:
    """Read this node's copy of the configuration and its log index, while no service runs. Raises ClusterError."""
    with contextlib.closing(SqliteConfigStore(file.database)) as store:
        return store.load()


def read_initial_snapshot(file: NodeConfig, quorum: Quorum) -> tuple[int, Config] | None:
    """Read the snapshot from which this node joined the log on a quorum disk. Returns None if there is none or the
    quorum is not a disk.

    Raises ClusterError(``snapshot-damaged``, ``snapshot-foreign``).
    """
    path = file.log_directory(quorum.generation) / INITIAL_SNAPSHOT_NAME
    if not quorum.on_disk or not path.exists():
        return None
    snapshot = decode_snapshot(path.read_bytes(), cluster_id=file.cluster_id, source=path)
    return snapshot.applied, codec.decode_config(snapshot.image)


BOOT_S_MAX: Final = 2**32 - 2**20
"""Largest clock value that is used as a boot number. Heartbeats have 32 bits for a peer's boot number, so a clock
beyond this is ignored.
"""


BOOTS_SKIPPED_AFTER_ROLLBACK: Final = 1_000_000
"""Number of boot numbers that a reverted node skips if it cannot use its clock to get past those that it has already
used.
"""


def next_boot(file: NodeConfig, at_least: int, *, has_forgotten: bool = False) -> int:
    """Advance and sync the boot counter. The result exceeds ``at_least``, which comes from the configuration.

    Heartbeats with an earlier boot number are rejected as replays, so the counter must never go back, even if the data
    directory is reverted to a backup or snapshot. The counter is therefore the time in seconds. If the clock is behind
    it, the counter is incremented instead, and only the other nodes can then detect that it has gone back.
    """
    path = file.data / "boot"
    try:
        last = int(path.read_text())
    except OSError, ValueError:
        last = 0
    least, now_s = max(last, at_least) + 1, int(time.time())
    boot = now_s if least <= now_s < BOOT_S_MAX else least + (BOOTS_SKIPPED_AFTER_ROLLBACK if has_forgotten else 0)
    write_atomically(path, str(boot).encode(), mode=0o600)
    return boot


def raise_boot(file: NodeConfig, boot: int) -> None:
    """Make sure that the next boot number is greater than ``boot``."""
    write_atomically(file.data / "boot", str(boot).encode(), mode=0o600)


# --- One service at a time --------------------------------------------------------------------------------------------


@contextlib.contextmanager
def service_lock(data: Path) -> Iterator[None]:
    """Lock the data directory against a second service.

    Raises ClusterError(``already-running``, ``write-failed``).
    """
    path = data / "lock"
    try:
        handle = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise ClusterError("write-failed", f"cannot write {path}: {error.strerror}") from error
    try:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            raise ClusterError(
                "already-running", f"a cluster service is already running with {data}; stop it first"
            ) from None
        yield
    finally:
        os.close(handle)


def kill_orphaned_monitors(run: Path) -> int:
    """Kill the monitors left by an earlier service, and return their number. Holding the service lock proves that the
    earlier service is gone.

    Monitors terminate their resources by themselves when the service exits. One that is still doing so, or hangs, would
    share its directory with the new monitor, which cleans up whatever is left.
    """
    return sum(_kill(pid) for pid in orphaned_monitors(run))


def orphaned_monitors(run: Path) -> list[int]:
    """Return the pids of the monitors that use this run directory."""
    found = []
    mark = f"CLUSSVC_RUN={run.resolve()}/".encode()
    for pid in other_processes():
        variables = environment_of(pid)
        is_resource = any(variable.startswith(b"CLUSSVC_RESOURCE=") for variable in variables)
        if not is_resource and any(variable.startswith(mark) for variable in variables):
            found.append(pid)
    return found


def _kill(pid: int) -> int:
    try:
        handle = pidfd_open(pid)
    except OSError:
        return 0
    try:
        pidfd_send_signal(handle, signal.SIGKILL)
        select.select([handle], [], [], 5.0)
        return 1
    except OSError:
        return 0
    finally:
        os.close(handle)
