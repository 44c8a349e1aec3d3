"""A cluster from nothing: an empty machine becomes one of the nodes of a backup, and its only voter.

It is a forced start (docs/decisions/forced-start.md) with what the backup has. Other lost nodes are not made in this
way but join anew: by a new number they are free of whatever the old one had promised, saved or been in step with.
"""

from __future__ import annotations

import contextlib
from dataclasses import replace
from pathlib import Path

from clussvc.comms.asking import authorities_of
from clussvc.comms.authority import Authority, KeyPair, new_signing_request, same_name
from clussvc.global_update.apply_node import node_down
from clussvc.global_update.outcome import Done
from clussvc.global_update.update import NodeDown
from clussvc.model.config import Config, Node
from clussvc.model.errors import ClusterError
from clussvc.model.state_properties import survives_recovery
from clussvc.setup.backup import Backup
from clussvc.setup.forced_start import Stored, begin_alone
from clussvc.setup.lifecycle import Birth, raise_boot, refuse_second_cluster, write_keys
from clussvc.setup.node_file import NodeFile, write_node_file
from clussvc.setup.own_addresses import check_own


def recover(path: Path, backup: Backup, *, data: Path, socket: Path, self_fence: tuple[str, ...]) -> NodeFile:
    """Raises ClusterError: ``already-a-node``, ``bad-address``, ``cluster-lives``."""
    config = backup.config
    refuse_second_cluster(path, data, config.name)
    node = _of_this_machine(config)
    authority = KeyPair(certificate=backup.keys["ca.pem"], key=backup.keys["ca.key"])
    for other in config.nodes.values():
        if any(
            same_name(each, authority.certificate)
            for each in authorities_of((one, other.port) for one in other.addresses)
        ):
            raise ClusterError(
                "cluster-lives",
                f"{other.name} runs, and knows more than the backup. There: 'cluster node {node.name} /evict' and"
                f" 'cluster /addnodes:{node.name}'; without a majority start it with --forcequorum first",
            )
    file = NodeFile(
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
    # The boot number is the time of day, and the log admits only a later one than the backup has.
    raise_boot(file, node.boot)
    members = {int(each.id): (each.name, each.addresses, each.port) for each in config.nodes.values()}
    birth = Birth(profile=config.timing.profile, members=members, joining=False, found=None)
    begin_alone(
        file,
        birth,
        Stored(
            term=0, entry=backup.index, index=backup.index, config=_at_rest(_all_stopped(without_stale_state(config)))
        ),
    )
    write_node_file(path, file)
    return file


def _of_this_machine(config: Config) -> Node:
    for node in config.nodes.values():
        with contextlib.suppress(ClusterError):
            check_own(node.addresses, on_loopback=True)
            return node
    known = "; ".join(f"{each.name}: {', '.join(each.addresses)}" for each in config.nodes.values())
    raise ClusterError("bad-address", f"give this machine the addresses of one of the nodes of the backup ({known})")


def _all_stopped(config: Config) -> Config:
    """Record that no node runs and no group has an owner, as the administrator has made sure."""
    for node in [each for each in config.nodes.values() if each.up]:
        stopped = NodeDown(
            node=node.id,
            incarnation=node.incarnation,
            voters_version=config.voters_version,
            because="the cluster was recovered from a backup",
            stopped=True,
        )
        result = node_down(config, stopped, 0)
        assert isinstance(result, Done), result
        config = result.config
    return replace(config, nodes={key: replace(each, quarantined_until_ms=0) for key, each in config.nodes.items()})


def without_stale_state(config: Config) -> Config:
    """Drop what resources had noted about themselves at the time of the backup, where that would now mislead them."""
    resources = {}
    for key, each in config.resources.items():
        private = {name: value for name, value in each.private.items() if survives_recovery(each.type, name)}
        resources[key] = replace(each, private=private)
    return replace(config, resources=resources)


def _at_rest(config: Config) -> Config:
    """Nothing starts before somebody has looked at the data, no old token works, and no node has the files."""
    return replace(
        config,
        groups={key: replace(each, persistent_state=False) for key, each in config.groups.items()},
        resources={key: replace(each, persistent_state=False) for key, each in config.resources.items()},
        checkpoints={key: replace(each, node=None) for key, each in config.checkpoints.items()},
        tokens={},
        holds={},
        holds_left={},
    )
