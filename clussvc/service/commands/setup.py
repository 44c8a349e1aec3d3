"""The commands ``create``, ``join`` and ``recover``, which make this machine a node."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.model.quorum import QuorumKind
from clussvc.model.security.secrets import masked_text
from clussvc.model.user_input.text import normalize_name
from clussvc.setup.node_config import NodeConfig

_ADDING_NODES = "Then, to add another node, run here: cluster node add NAME"


def _node_config(
    options: argparse.Namespace, addresses: tuple[str, ...], *, cluster: str = "", cluster_id: str = ""
) -> NodeConfig:
    return NodeConfig(
        cluster=normalize_name(cluster),
        cluster_id=cluster_id,
        node=normalize_name(options.node),
        node_id=1,
        addresses=addresses,
        port=options.port,
        admin_port=options.admin_port,
        data=options.data.resolve(),
        socket=options.socket.resolve(),
        self_fence=tuple(options.self_fence),
    )


def create_node(options: argparse.Namespace) -> int:
    """Make this machine the first node of a new cluster."""
    from clussvc.consensus.devices.discovery import examine
    from clussvc.diagnostics.validate.fencing_advice import advice_for_new_cluster
    from clussvc.setup.bootstrap import create_cluster, new_cluster_id
    from clussvc.setup.creation_addresses import CreationAddresses, completed, from_cluster_exe
    from clussvc.setup.local_addresses import check_local_addresses, loopback_note
    from clussvc.setup.quorum_choice import QuorumRequest
    from clussvc.system.host.hypervisor import is_virtual

    given = CreationAddresses(
        node=options.address, cluster=options.cluster_address, interface=options.cluster_interface
    )
    chosen = completed(from_cluster_exe(given) if options.or_node_address else given, options.cluster, options.node)
    addresses = check_local_addresses(chosen.node, on_loopback=options.profile == "loopback")
    file = _node_config(options, addresses, cluster=options.cluster, cluster_id=new_cluster_id())
    wanted = QuorumRequest(place=options.quorum, max_log_kb=options.max_log_size, erase=options.erase)
    quorum = create_cluster(
        options.config,
        file,
        profile=options.profile,
        wanted=wanted,
        cluster_address=chosen.cluster,
        cluster_interface=chosen.interface,
    )
    where = f" on {masked_text(quorum.device)}" if quorum.on_disk else ""
    print(f"Cluster {file.cluster} is created with a {quorum.kind.value}{where}; {file.node} is its first node.")
    if chosen.cluster:
        print(f"The cluster has the address {chosen.cluster}, and {file.node} has {', '.join(addresses)}.")
    if quorum.on_disk:
        for hint in examine(quorum.device).hints:
            print(f"About the quorum disk: {hint}.")
    if quorum.kind is QuorumKind.LOCAL:
        print("No other node can join before the quorum is changed: cluster quorum set majority")
    if note := loopback_note(addresses):
        print(note)
    else:
        print(*advice_for_new_cluster(is_virtual=is_virtual()), sep="\n")
    print("Start the service of this node with:")
    print(f"  {_start_command(options.config)}")
    if quorum.kind is not QuorumKind.LOCAL:
        print(_ADDING_NODES)
    return 0


def _start_command(config: Path) -> str:
    """Return the command that starts the service: by its unit, if systemd has one for this configuration file."""
    from clussvc.setup.launcher import has_unit_file

    if has_unit_file(config):
        return "systemctl enable --now clussvc"
    return f"clussvc run --config {config}"


def join_node(options: argparse.Namespace) -> int:
    """Make this machine a node of an existing cluster."""
    from clussvc.consensus.transport.join_token import parse_token
    from clussvc.model.user_input.text import STANDARD_INPUT, NotUtf8, read_text
    from clussvc.setup.bootstrap import join_cluster
    from clussvc.setup.local_addresses import check_local_addresses

    if options.token == "-":  # noqa: S105
        try:
            options.token = read_text(sys.stdin.buffer.read(10_000), STANDARD_INPUT)
        except NotUtf8 as error:
            raise ClusterError("bad-token", f"{error}.") from None
    contacts = tuple(address for address, _ in parse_token(options.token).contacts)
    file = _node_config(options, check_local_addresses(options.address, contacts=contacts), cluster=options.cluster)
    joined = join_cluster(options.config, options.token, file)
    print(
        f"{joined.node} is admitted to the cluster {joined.cluster} as node {joined.node_id}. Start its service with:"
    )
    print(f"  {_start_command(options.config)}")
    print(_ADDING_NODES)
    return 0


def recover_node(options: argparse.Namespace) -> int:
    """Make this machine a node of a cluster that is restored from a backup."""
    from clussvc.model.service_log.lines import format_time
    from clussvc.service.backups.backup import read_backup
    from clussvc.service.backups.encryption.passphrase import read_passphrase
    from clussvc.service.backups.recovery import recover

    source = options.passphrase_file
    backup = read_backup(options.file.expanduser(), None if source is None else read_passphrase(source))
    if options.cluster.casefold() not in ("", backup.config.name.casefold()):
        raise ClusterError(
            "bad-backup", f"{options.file} is a backup of the cluster {backup.config.name}; nothing was changed"
        )
    paths = {"data": options.data.resolve(), "socket": options.socket.resolve()}
    file = recover(options.config, backup, **paths, self_fence=tuple(options.self_fence))
    print(f"This is {file.node} of {file.cluster} as of {format_time(backup.at_ms)}, with all groups offline. Next:")
    print(f"  1. Check self_fence in {options.config}, make sure that no other node is running, and start the service.")
    print("  2. Evict the other nodes (cluster node evict NAME), and add them again under their names.")
    restore = f"cluster config restore {options.file}" + f" --passphrase-file {source}" * backup.encrypted
    print(f"  3. When the data is in place, restore the owners and online states: {restore}")
    if source is not None and not backup.encrypted:
        print(f"The passphrase was not used, because {options.file} is not encrypted.")
    return 0
