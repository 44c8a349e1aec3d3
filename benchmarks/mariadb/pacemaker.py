"""Pacemaker with ocf:heartbeat:mariadb as a contender, configured as in the agent's README."""

from __future__ import annotations

from typing import Final

from benchmarks.campaign.subject import must
from benchmarks.mariadb import sql
from benchmarks.mariadb.by_hand import CONFIG, DATA, FILES, REPLICATION_USER, Unmanaged
from benchmarks.peers.pacemaker import Pacemaker
from cluster_cli.lab.lab import PREFIX, Lab, Node, eventually
from tests.lab.replicated_database import ADDRESS

RESOURCES: Final = """<resources>
<clone id="servers"><meta_attributes id="servers-meta">{meta}</meta_attributes>
<primitive id="db" class="ocf" provider="heartbeat" type="mariadb">
<instance_attributes id="db-ia">{parameters}</instance_attributes>
<operations>
<op id="db-start" name="start" interval="0" timeout="120s"/><op id="db-stop" name="stop" interval="0" timeout="120s"/>
<op id="db-promote" name="promote" interval="0" timeout="120s"/>
<op id="db-demote" name="demote" interval="0" timeout="120s"/>
<op id="db-notify" name="notify" interval="0" timeout="60s"/>
<op id="db-primary" name="monitor" role="Promoted" interval="{primary_s}s" timeout="30s"/>
<op id="db-replica" name="monitor" role="Unpromoted" interval="{replica_s}s" timeout="30s"/>
</operations></primitive></clone>
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
<instance_attributes id="vip-ia">{address}</instance_attributes>
<operations><op id="vip-mon" name="monitor" interval="10s" timeout="20s"/></operations></primitive>
</resources>"""
CONSTRAINTS: Final = """<constraints>
<rsc_colocation id="vip-with-primary" rsc="vip" with-rsc="servers" with-rsc-role="Promoted" score="INFINITY"/>
<rsc_order id="vip-after-primary" first="servers" first-action="promote" then="vip" then-action="start"/>
</constraints>"""
META: Final = {"promotable": "true", "promoted-max": 1, "clone-max": 3, "clone-node-max": 1, "notify": "true"}
TUNED_TOKEN_MS: Final = 300


def _pairs(owner: str, values: dict[str, object]) -> str:
    return "".join(f'<nvpair id="{owner}-{name}" name="{name}" value="{value}"/>' for name, value in values.items())


class PacemakerMariaDB(Unmanaged):
    """A promotable clone of the servers, and an address on the promoted one."""

    recovery_limit_s = 180.0

    def __init__(self, lab: Lab, *, tuned: bool = False) -> None:
        """``tuned`` shortens Corosync's token timeout, the monitor intervals, and a replica's wait for its primary."""
        super().__init__(lab)
        primary_s, replica_s = (2, 1) if tuned else (10, 20)
        self.phase_s = replica_s  # The agent elects the next primary in the replicas' monitor action.
        if tuned:
            self.settings = {node: {"rpl_semi_sync_slave_kill_conn_timeout": "1"} for node in lab.nodes}
        self.manager = Pacemaker(lab, TUNED_TOKEN_MS if tuned else None, f"{replica_s}s")
        self.manager.resources = "<resources/>"
        parameters = {
            "binary": "/usr/sbin/mariadbd",
            "config": CONFIG,
            "datadir": DATA,
            **FILES,
            "node_list": " ".join(node.name for node in lab.nodes),
            "replication_user": REPLICATION_USER,
            "replication_passwd": sql.PASSWORD,
        }
        self._resources = RESOURCES.format(
            meta=_pairs("servers", META),
            parameters=_pairs("db", parameters),
            address=_pairs("vip", {"ip": ADDRESS, "cidr_netmask": PREFIX, "nic": "eth0"}),
            primary_s=primary_s,
            replica_s=replica_s,
        )

    def create(self) -> None:
        self.prepare()
        self.manager.begin()
        first = self.lab[1]
        for node in self.lab.nodes:
            # The lab has no name service. This attribute is the agent's way to name a node's address.
            must(first, "crm_attribute", "-N", node.name, "-n", "db_mysql_master_IP", "-v", node.address)
        configuration = f"<configuration>{self._resources}{CONSTRAINTS}</configuration>"
        must(first, "cibadmin", "--modify", "--allow-create", "-o", "configuration", "-X", configuration)

    def start(self, node: Node) -> None:
        """Start Pacemaker with fresh data. The agent cannot repair a former primary that has errant transactions."""
        self.reset(node)
        self.manager.restart(node)

    def settle(self) -> None:
        super().settle()
        eventually(self._is_ready, "Pacemaker is idle, with two synchronous replicas", timeout_s=self.recovery_limit_s)

    def _is_ready(self) -> bool:
        primary = self.primary
        is_replicated = sql.semi_sync(primary).get("master_clients") == "2"
        return is_replicated and ADDRESS in primary.addresses() and self.manager.is_idle()
