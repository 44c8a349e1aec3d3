"""Creates the node core from what a starting node finds on its disk and its machine."""

from __future__ import annotations

from clussvc.core.actions import (
    PeerAddress,
)
from clussvc.core.node import NodeCore
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId
from clussvc.monitor.client.leftovers import running_leftovers
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors
from clussvc.quorum.membership.peer_addresses import Endpoint
from clussvc.service.runtime import SystemClock
from clussvc.service.wiring.data_directory import DataDirectory
from clussvc.service.workers.health_probe import HealthProber
from clussvc.service.workers.sign_of_life import earlier_outage
from clussvc.setup.bootstrap import Bootstrap
from clussvc.setup.node_config import NodeConfig
from clussvc.system.process.procfs import machine_up_ms


def make_core(
    file: NodeConfig,
    bootstrap: Bootstrap,
    data: DataDirectory,
    clock: SystemClock,
    health_probe: HealthProber,
    *,
    resumes: bool,
    lost_log: bool,
) -> NodeCore:
    """Return the core of this boot. ``resumes`` is true after an in-place restart. Blocks on the disk."""
    index, config = data.stored or (0, None)
    outage = None
    if data.admitted_boot is not None and not (resumes or data.rollback.reverted_reason):
        outage = earlier_outage(file.run, clock, admitted_boot=data.admitted_boot, machine_up_ms=machine_up_ms())
    return NodeCore(
        node=NodeId(file.node_id),
        boot=data.boot,
        timing=data.first_timing,
        peers=_first_peers(bootstrap, config, file.node_id),
        index=index,
        config=config,
        now_ms=clock.now_ms(),
        quorum=data.first_quorum,
        found=(RequestId(file.cluster_id), bootstrap.found) if bootstrap.found else None,
        leftovers=dirty_monitors(file.run),
        still_running=running_leftovers(file.run),
        probe=health_probe.first_check(),
        endpoint=Endpoint(addresses=file.addresses, port=file.port, admin_port=file.admin_port),
        outage=outage,
        lost_log=lost_log,
    )


def _first_peers(bootstrap: Bootstrap, config: Config | None, own: int) -> dict[NodeId, PeerAddress]:
    """Return the peers to contact before the log has been read."""
    if config is not None:
        return {
            node.id: PeerAddress(name=node.name, addresses=node.addresses, port=node.port)
            for node in config.nodes.values()
            if node.id != own
        }
    return {
        NodeId(node): PeerAddress(name=name, addresses=addresses, port=port)
        for node, (name, addresses, port) in bootstrap.members.items()
        if node != own
    }
