"""The remedies of ``cluster validate``."""

from __future__ import annotations

import os
import shutil
import subprocess

import pytest

from clussvc.model.settings import find_profile
from clussvc.state import updates
from tests.cli.next_steps.user import APP, DEVICE, SERVER, VALIDATE, covers
from tests.suggested import copied

PROFILES = pytest.mark.parametrize("profile", ["lan", "auto"])


@pytest.fixture
def simulate(simulate):
    def validating(**options):
        user = simulate(**options)
        user.view = VALIDATE
        return user

    return validating


@covers("property-mistake")
def test_misspelled_properties(simulate):
    """Earlier releases have stored them."""
    user = simulate()
    user.create()
    group = user.world.config.group_named(APP).id
    for update in (
        updates.SetGroupProperties(group=group, private={"FailoverThreshold": 1}),
        updates.SetClusterProperties(private={"NotifyMial": "x"}),
    ):
        user.access.report(update)
        user.fix("property-mistake")


@covers("path-disk-offline")
def test_an_inner_disk_that_is_offline(user):
    user.create(start=False)
    disk = "--group {app} --type 'Physical Disk'"
    user.run(
        f"cluster resource create Outer {disk} Disk=/dev/disk/by-id/outer MountPoint=/srv/a",
        f"cluster resource create {{other}} {disk} Disk=/dev/disk/by-id/inner MountPoint=/srv/a/data",
        "cluster resource add-dependency {server} Outer",
        "cluster group start {app}",
        "cluster resource set {other} PersistentState=0 --force",
    )
    user.fix("path-disk-offline")


@covers("suspension-off")
def test_suspension_that_is_off(user):
    user.create("SuspendTimeout=0 GroupType=Parallel")
    user.fix("suspension-off")


@covers("upgrade-incomplete")
def test_an_unfinished_upgrade(simulate):
    user = simulate(upgrading=True)
    user.create()
    user.fix("upgrade-incomplete", "cluster upgrade")


@covers("runs-as-root")
def test_a_program_without_a_user(user):
    user.create(start=False)
    user.fix("runs-as-root", USER="nobody")


@covers("no-leadership")
def test_an_agent_that_nothing_promotes(user):
    user.run("cluster group create {app} GroupType=Parallel", "cluster group create {other}")
    group = user.world.config.group_named(APP).id
    values = {"Agent": "ocf:pacemaker:Stateful", "MetaAttributes": ("promotable=true", "notify=true")}
    user.access.report(updates.CreateResource(resource="r", name=SERVER, type="OCF Agent", group=group, private=values))
    user.fix("no-leadership", NAME="Leader", GROUP="Cluster Group")


@covers("site-missing", "site-empty", "site-without-votes")
def test_sites(user):
    user.run("cluster node set n1 Site=east", "cluster node set n2 Site=east")
    user.fix("site-missing", SITE="west")
    user.create("PreferredSite=west")
    user.run("cluster node set n3 Site=north")
    user.fix("site-empty", SITE="east")
    user.run("cluster config set PreferredSite=north", "cluster node set n3 Site=west")
    user.fix("site-empty", SITE="west")
    user.run("cluster node set n3 NodeWeight=0 --force")
    user.fix("site-without-votes")


@covers("no-fencing")
def test_a_node_without_fencing(user):
    user.access.self_fences_by_file = False
    user.fix("no-fencing")


@covers("resume-overlap")
def test_a_virtual_machine(user):
    user.access.replies["n2"] = {"virtual": True}
    user.create_device()
    user.fix("resume-overlap")


@covers("fence-device-disabled")
def test_a_disabled_fence_device(user):
    user.create_device("Enabled=0")
    user.fix("fence-device-disabled")


@covers("fence-device-silent")
def test_a_silent_fence_device(user):
    user.create_device()
    user.access.broken_devices[DEVICE] = "the login was refused"
    user.access.replies["n1"] = {"mute_devices": user.access.broken_devices}
    user.inspect("fence-device-silent", "the login was refused", exits=(1,))
    assert {action for _, action in user.access.switched} == {"monitor"}


@covers("fence-order-shared")
@pytest.mark.parametrize("start", ["cluster node set", "cluster fence set"])
def test_fence_devices_with_one_order(user, start):
    for name in (DEVICE, "second PDU"):
        user.access.report(
            updates.CreateFenceDevice(
                device=name, name=name, node=2, agent="fence_ipmilan", common={"Order": 1}, private={"ip": "192.0.2.9"}
            )
        )
    user.fix("fence-order-shared", start, NAME=DEVICE, N="2")


@covers("lease-limit")
@pytest.mark.parametrize("setting", ["MaximumLease=300", "MinimumLease=2000"])
def test_a_limit_without_effect(user, setting):
    user.run(f"cluster config set {setting}")
    user.fix("lease-limit")


@covers("lease-too-short")
@PROFILES
def test_a_stall(simulate, profile):
    user = simulate(timing=find_profile(profile))
    user.access.replies["n2"] = {"worst_stall_ms": 1_500}
    user.fix("lease-too-short")


@covers("link-timer")
@PROFILES
def test_a_slow_bond(simulate, profile):
    user = simulate(timing=find_profile(profile))
    timer = {"link": "bond0", "mechanism": "miimon", "gap_ms": 1_200, "settings": "miimon=1000"}
    user.access.replies["n2"] = {"link_timers": [[timer]]}
    user.fix("link-timer")


@covers("witness-time")
def test_a_slow_witness(user):
    user.run("cluster quorum set-witness /mnt/far")
    user.access.replies["n2"] = {"response_ms": 900}
    user.fix("witness-time", PROFILE="wan")


@covers("manual-site-failover")
def test_the_command_for_a_manual_site_failover(user):
    user.create("SiteFailover=manual", node="n2")
    user.run("cluster node set n2 Site=east")
    finding = next(row for row in user.problems() if row["code"] == "manual-site-failover")
    user.followed.add(finding["code"])
    line = copied(finding["text"], "cluster group")
    user.world.crash("n2")
    user.wait()
    assert not user.online_on()
    user.paste(line)
    assert user.online_on()


def in_new_network(script):
    """Run a script in a network namespace of its own, and return its output."""
    return subprocess.run(
        ["unshare", "--net", "sh", "-c", f"exec 2>&1; {script}"], stdout=subprocess.PIPE, text=True, check=False
    ).stdout


@covers("query-failed")
@pytest.mark.suite("services")
@pytest.mark.skipif(os.geteuid() or not shutil.which("ping"), reason="needs root and ping")
def test_the_ping_reveals_a_small_mtu(user):
    user.access.replies["n2"] = {"no_reply": True}
    line = user.suggestion("query-failed", "ping ")
    for mtu, result in ((1500, "1 received"), (1499, "too long")):
        assert result in in_new_network(
            f"ip link set lo up mtu {mtu} && ip address add 10.0.0.2 dev lo && {line} -c1 -W1"
        )


@covers("not-checked")
@pytest.mark.suite("services")
@pytest.mark.skipif(os.geteuid(), reason="needs root")
def test_the_timers_of_a_bridge_can_be_read_by_hand(user):
    user.access.replies["n2"] = {"link_timers_error": "the query timed out"}
    line = user.suggestion("not-checked", "ip ")
    assert "forward_delay 700" in in_new_network(f"ip link add br0 type bridge forward_delay 700 && {line}")
