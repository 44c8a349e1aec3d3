"""What an administrator puts into each stored cluster: something of everything that its release offers."""

from __future__ import annotations

import shutil
from pathlib import Path

from cluster_cli.lab.lab import eventually
from tests.stored_data.cases import CHECKPOINTS
from tests.stored_data.machine import ROOT
from tests.stored_data.write.old_cluster import OldCluster

PROGRAMS = Path(__file__).with_name("programs")


def install_programs(cluster: OldCluster) -> None:
    shutil.copytree(PROGRAMS, cluster.machine.directory / "programs", ignore=shutil.ignore_patterns("__pycache__"))


def fill(cluster: OldCluster) -> None:
    """Fill a new cluster, which has the level of its release."""
    level = cluster.release.level
    _web_group(cluster)
    _other_groups(cluster)
    _fence_devices(cluster)
    _credentials(cluster)
    cluster.run("/prop", "QuarantinePeriod=1800")
    cluster.run("/priv", "Department=Zürich payroll")
    cluster.run("node", "NODE1", "/prop", "Description=Rack 7")
    cluster.run("network", "Cluster Network 1", "/rename:Backbone")
    if level == 0:
        for name in ("Twin 1", "Twin 2"):
            _resource(cluster, name, "IDLE", "IP Address", "Address=192.0.2.77", "SubnetMask=255.255.255.0")
    if level >= 1:
        _checkpoints(cluster)
        cluster.run("group", "WEB", "/prop", "FailbackDelay=30")
        cluster.run("restype", "Generic Service", "/prop", "IsAlivePollInterval=45000")
    if level >= 2:
        cluster.run("res", "Web Script", "/secret:Account")
        cluster.run("group", "IDLE", "/prop", "FailoverDelay=7", "Priority=1000")
    if level >= 3:
        _synchronous_set(cluster)


def _resource(cluster: OldCluster, name: str, group: str, kind: str, *private: str) -> None:
    cluster.run("res", name, "/create", f"/group:{group}", f"/type:{kind}", "/priv", *private)


def _web_group(cluster: OldCluster) -> None:
    """Create the group that runs."""
    owners = ",".join(f"NODE{node}" for node in reversed(cluster.machine.nodes))
    cluster.run("group", "WEB", "/create")
    cluster.run("group", "WEB", "/setowners:" + owners)
    cluster.run("group", "WEB", "/prop", "Description=The shop", "FailoverThreshold=50", "FailoverPeriod=2")
    script = (f"ScriptFilepath={ROOT}/programs/service.py", "Password=script-secret-1", "Account=account-secret-2")
    _resource(cluster, "Web Script", "WEB", "Generic Script", *script)
    _resource(cluster, "Web App", "WEB", "Generic Application", "CommandLine=/bin/sleep infinity")
    cluster.run("res", "Web App", "/adddep:Web Script")
    cluster.run("res", "Web App", "/prop", "RestartThreshold=5", "PendingTimeout=60000", "IsAlivePollInterval=30000")
    status, _ = cluster.attempt("res", "Web Script", "/adddep:Web App")
    assert status, "a circular dependency is refused"
    cluster.run("group", "WEB", "/online", "/wait:60")


def _other_groups(cluster: OldCluster) -> None:
    """Create the groups that stay offline, and some that are renamed or deleted."""
    cluster.run("group", "DRAFT", "/create")
    cluster.run("group", "DRAFT", "/rename:IDLE")
    failback = ("AutoFailbackType=1", "FailbackWindowStart=22", "FailbackWindowEnd=4")
    cluster.run("group", "IDLE", "/prop", *failback, "AntiAffinityClassNames=batch")
    cluster.run("group", "IDLE", "/priv", "Ticket=4711:dword")
    _resource(cluster, "Idle IP", "IDLE", "IP Address", "Address=192.0.2.50", "SubnetMask=255.255.255.0")
    _resource(cluster, "Idle Service", "IDLE", "Generic Service", "ServiceName=stored-example")
    cluster.run("res", "Idle Service", "/adddep:Idle IP")
    cluster.run("res", "Idle Service", "/prop", "RestartAction=1", "RetryPeriodOnFailure=600000")
    if len(cluster.machine.nodes) > 1:
        cluster.run("res", "Idle Service", "/removeowner:NODE2")
    cluster.run("group", "GONE", "/create")
    cluster.run("group", "GONE", "/delete")

    cluster.run("group", "FARM", "/create", "/prop", "GroupType=parallel")
    farm = ("ClusterIPAddress=192.0.2.10", "ClusterNetworkMask=255.255.255.0", "PortRules=All 80 TCP Multiple Single")
    _resource(cluster, "Farm NLB", "FARM", "Network Load Balancing", *farm)
    cluster.run("group", "WORKERS", "/create", "/prop", "GroupType=parallel", "MaxInstances=2")
    _resource(cluster, "Worker", "WORKERS", "Generic Application", "CommandLine=/bin/sleep infinity")


def _fence_devices(cluster: OldCluster) -> None:
    """Create two devices for NODE1. An equal Order means a fallback in 0.2.0, and one fencing level later."""
    for plug, name in enumerate(("BMC", "PDU"), start=1):
        device = ("fence", name, "/create", "/node:NODE1", f"/agent:{ROOT}/programs/fence_stored")
        cluster.run(*device, "/priv", f"plug={plug}", f"password=fence-secret-{plug}")
    cluster.run("fence", "PDU", "/prop", "Action=off", *(("Order=200",) if cluster.release.level == 0 else ()))


def _credentials(cluster: OldCluster) -> None:
    cluster.run("/addnodes:SPARE", "/validfor:604800")
    cluster.run("admincert", "alice", "/role:operator", f"/folder:{ROOT}/alice")
    if cluster.release.level >= 1:
        cluster.run("admincert", "mallory", "/role:operator", f"/folder:{ROOT}/mallory")
        cluster.run("admincert", "mallory", "/revoke")
    if cluster.release.level >= 3:
        cluster.run("token", "create", "pipeline", "--role", "operator", "--valid-for", "3650d")


def _checkpoints(cluster: OldCluster) -> None:
    (cluster.machine.directory / "files").mkdir()
    for (name, text), option in zip(CHECKPOINTS.items(), ("addcheckpoints", "addcryptocheckpoints"), strict=True):
        (cluster.machine.directory / name).write_text(text)
        cluster.run("res", "Web App", f"/{option}:{ROOT}/{name}")

    def are_saved() -> bool:
        return sum(bool(each["content"]) for each in cluster.config()["checkpoints"].values()) == len(CHECKPOINTS)

    eventually(are_saved, "the checkpoints are saved")


def _synchronous_set(cluster: OldCluster) -> None:
    """Promote a replica, and stop the service again, so that its synchronous set cannot change any more."""
    cluster.run("group", "REPLICAS", "/create", "/prop", "GroupType=parallel")
    _resource(cluster, "Store Replica", "REPLICAS", "Generic Script", f"ScriptFilepath={ROOT}/programs/replica.py")
    cluster.run("group", "STORE", "/create")
    _resource(cluster, "Store Primary", "STORE", "Leadership", "Of=Store Replica")
    _run_once(cluster)


def _run_once(cluster: OldCluster) -> None:
    cluster.attempt("group", "REPLICAS", "/online", "/wait:1")  # PostgreSQL waits for its primary.
    cluster.run("group", "STORE", "/online", "/wait:60")
    size = len(cluster.machine.nodes)
    eventually(lambda: len(cluster.resource("Store Primary").get("in_step", ())) == size, "all replicas are in sync")
    for group in ("STORE", "REPLICAS"):
        cluster.run("group", group, "/offline", "/wait:60")


def postgresql_synchronous_set(cluster: OldCluster) -> None:
    """Record a synchronous set in a cluster of one node. Before 0.4.0, only PostgreSQL had one."""
    cluster.run("group", "REPLICAS", "/create", "/prop", "GroupType=parallel")
    replica = (f"Folder={ROOT}/postgresql", "LeaderAddress=127.0.0.11", "Password=replication-secret-3")
    _resource(cluster, "Store Replica", "REPLICAS", "PostgreSQL Copy", *replica)
    cluster.run("group", "STORE", "/create")
    _resource(cluster, "Store Primary", "STORE", "PostgreSQL Leader", "Of=Store Replica", "Initialize=1")
    _run_once(cluster)
    shutil.rmtree(cluster.machine.directory / "postgresql")


def begin_operation(cluster: OldCluster) -> None:
    """Begin a deployment whose first new instance is not ready before the file ``ready`` exists."""
    ready = cluster.machine.directory / "ready"
    ready.touch()
    check = (f"ReadinessCheck=/usr/bin/test -e {ROOT}/ready", "CheckInterval=200", "StartTimeout=600")
    cluster.run("res", "Worker", "/priv", *check)
    cluster.run("group", "WORKERS", "/online", "/wait:60")
    ready.unlink()
    cluster.run("deploy", "set", "Worker", "CommandLine=/bin/sleep 1000d", "--min-healthy", "1s", "--no-wait")

    def is_waiting() -> bool:
        resources = cluster.config()["resources"].values()
        return any("pending" in resource["state"].casefold() for resource in resources)

    eventually(is_waiting, "the deployment waits for an instance")
