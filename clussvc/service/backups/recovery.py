"""Disaster recovery from a backup: an empty machine becomes one of the backup's nodes and the only voter.

This is a forced start (docs/decisions/change-of-quorum.md) from the backup's configuration. The other lost nodes join
again instead. Their new node ids free them from the votes, checkpoints and synchronous sets of the old ones.
"""

from __future__ import annotations

import contextlib
from dataclasses import replace
from pathlib import Path

from clussvc.consensus.transport.authority import Authority, KeyPair, new_signing_request, same_subject
from clussvc.consensus.transport.request import fetch_authorities
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.down import RecoveredFromBackup
from clussvc.model.objects.nodes import Node
from clussvc.service.backups.backup import Backup
from clussvc.setup.bootstrap import Bootstrap, raise_boot, refuse_second_cluster, write_keys
from clussvc.setup.forced_start import StoredState, begin_alone
from clussvc.setup.local_addresses import check_local_addresses
from clussvc.setup.node_config import NodeConfig, write_node_config
from clussvc.state.apply.nodes import node_down
from clussvc.state.resources.known_types import type_of
from clussvc.state.result import Accepted
from clussvc.state.updates import NodeDown


def recover(path: Path, backup: Backup, *, data: Path, socket: Path, self_fence: tuple[str, ...]) -> NodeConfig:
    """Recreate a node from a backup. Raises ClusterError: ``already-a-node``, ``bad-address``, ``cluster-lives``."""
    config = backup.config
    refuse_second_cluster(path, data, config.name)
    node = _of_this_machine(config)
    authority = KeyPair(certificate=backup.keys["ca.pem"], key=backup.keys["ca.key"])
    for other in config.nodes.values():
        if any(
            same_subject(each, authority.certificate)
            for each in fetch_authorities((one, other.port) for one in other.addresses)
        ):
            raise ClusterError(
                "cluster-lives",
                f"{other.name} is running and has a newer state than the backup. On that node, run 'cluster node "
                f"evict {node.name}' and 'cluster node add {node.name}'; if it has no majority, start it with "
                "--forcequorum first",
            )
    file = NodeConfig(
        cluster=config.name,
        cluster_id=config.cluster,
        node=node.name,
        node_id=node.id,
        addresses=node.addresses,
        port=node.port,
        admin_port=node.admin_port,
        data=data,
        socket=socket,
        self_fence=self_fence,
    )
    key, request = new_signing_request(node.name)
    signed = Authority(cluster_id=config.cluster, pair=authority).sign_node_request(
        request, node_id=node.id, node_name=node.name
    )
    write_keys(file, authority, KeyPair(certificate=signed, key=key), backup.keys["heartbeat.key"], backup.keys)
    # The boot number comes from the wall clock, which may be behind. The node is admitted only with a number greater
    # than that in the backup.
    raise_boot(file, node.boot)
    members = {int(each.id): (each.name, each.addresses, each.port) for each in config.nodes.values()}
    initial_bootstrap = Bootstrap(profile=config.timing.profile, members=members, joining=False, found=None)
    begin_alone(
        file,
        initial_bootstrap,
        StoredState(
            term=0, entry=backup.index, index=backup.index, config=_quiesced(_all_stopped(without_stale_state(config)))
        ),
    )
    write_node_config(path, file)
    return file


def _of_this_machine(config: Config) -> Node:
    for node in config.nodes.values():
        with contextlib.suppress(ClusterError):
            check_local_addresses(node.addresses, on_loopback=True)
            return node
    known = "; ".join(f"{each.name}: {', '.join(each.addresses)}" for each in config.nodes.values())
    raise ClusterError("bad-address", f"give this machine the addresses of one of the nodes of the backup ({known})")


def _all_stopped(config: Config) -> Config:
    """Record that no node runs and no group has an owner, as the administrator has ensured."""
    for node in [each for each in config.nodes.values() if each.up]:
        stopped = NodeDown(
            node=node.id,
            incarnation=node.incarnation,
            voters_version=config.voters_version,
            because=RecoveredFromBackup(),
            stopped=True,
        )
        result = node_down(config, stopped, 0)
        assert isinstance(result, Accepted), result
        config = result.config
    return replace(config, nodes={key: replace(each, quarantined_until_ms=0) for key, each in config.nodes.items()})


def without_stale_state(config: Config) -> Config:
    """Drop the private state that resources had stored at the time of the backup, where it would now mislead them."""
    resources = {}
    for key, each in config.resources.items():
        info = type_of(config, each)
        private = {name: value for name, value in each.private.items() if info.state_of(name) != "volatile"}
        resources[key] = replace(each, private=private)
    return replace(config, resources=resources)


def _quiesced(config: Config) -> Config:
    """Keep everything offline until the data has been checked, void old tokens, abandon running operations, and mark
    checkpoints as not present on any node.
    """
    return replace(
        config,
        groups={key: replace(each, persistent_state=False) for key, each in config.groups.items()},
        resources={key: replace(each, persistent_state=False) for key, each in config.resources.items()},
        checkpoints={key: replace(each, node=None) for key, each in config.checkpoints.items()},
        self_fencing="",  # These may be other machines, which nobody has tested.
        tokens={},
        holds={},
        holds_left={},
        deleted={},
        operations=tuple(
            operation if operation.ended else operation.abandoned("the cluster was recovered from a backup", 0)
            for operation in config.operations
        ),
    )
