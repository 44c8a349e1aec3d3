"""Translation of Pacemaker's fence devices."""

import pytest

from cluster_cli.importers.pacemaker import translate
from cluster_cli.importers.pacemaker.fencing import fencing_lines, leave_devices_out, planned_devices
from cluster_cli.importers.pacemaker.formats import to_cib

DEVICES = r"""
primitive ipmi stonith:fence_ipmilan ip=192.0.2.7 passwd=hunter2 pcmk_host_list=NODE1 pcmk_delay_max=9 delay=5
primitive left stonith:fence_apc ip=192.0.2.8 pcmk_host_map="NODE1:vm\ 1;NODE2=2" pcmk_reboot_timeout=90
primitive right stonith:fence_apc ip=192.0.2.9 pcmk_host_map="NODE1:5 NODE2:6" pcmk_reboot_action=off
"""


def plan_of(text):
    converted = to_cib(f"node NODE1\nnode NODE2\nnode NODE3\n{text}")
    assert [] == converted.problems
    return translate(converted.xml)


def orders(plan):
    return {each["name"]: int(each["common"]["Order"]) for each in planned_devices(plan)}


def test_devices_without_a_topology_are_disabled_alternatives():
    plan = plan_of(DEVICES)
    assert [] == plan.untranslated
    assert [
        ({"ip": "192.0.2.7", "passwd": "SECRET"}, ["100", "reboot", "60000", "0"]),
        ({"ip": "192.0.2.8", "plug": "vm 1"}, ["200", "reboot", "90000", "0"]),
        ({"ip": "192.0.2.9", "plug": "5"}, ["300", "off", "60000", "0"]),
    ] == [(each["private"], [*each["common"].values()]) for each in planned_devices(plan) if each["node"] == "NODE1"]
    assert "There is no usable fence device for NODE3. Add one first." in plan.fence_notes


def test_a_topology_becomes_levels():
    plan = plan_of(DEVICES + "fencing_topology NODE1: ipmi left,right pattern:NODE[12] left,right")
    expected = {"ipmi-NODE1-1": 100, "left-NODE1-2": 200, "right-NODE1-2": 200}
    assert expected | {"left-NODE2-1": 100, "right-NODE2-1": 100} == orders(plan)


@pytest.mark.parametrize("other", ["missing", "ipmi"])
def test_a_level_is_never_created_in_part(other):
    plan = plan_of(f"{DEVICES}fencing_topology NODE2: left,{other}")
    assert not any("NODE2" in name for name in orders(plan))
    assert any("level 1 of NODE2" in line for line in plan.untranslated)


@pytest.mark.parametrize(
    ("text", "reason", "created"),
    [
        ("primitive f stonith:fence_ipmilan ip=192.0.2.7", "the same machine", 0),
        ("primitive f stonith:fence_apc port=1 pcmk_host_list=NODE1,NODE2", "the same machine", 0),
        ("primitive f stonith:fence_apc pcmk_host_list=OTHER", "known node", 0),
        ("primitive f stonith:fence_apc pcmk_reboot_action=metadata", "does not power", 0),
        ("primitive f stonith:fence_brocade meta provides=unfencing", "unfenced", 0),
        ("primitive f stonith:external/sbd", "self-fence enable", 0),
        ("primitive f stonith:external/ipmi", "fence-agents", 0),
        ("primitive f stonith:fence_apc pcmk_status_action=list meta new=1", "pcmk_status_action, new", 3),
        ("property stonith-watchdog-timeout=-1", "self-fence enable", 0),
        ("property priority-fencing-delay=15", "quorum decides", 0),
    ],
)
def test_what_has_no_equivalent_is_reported(text, reason, created):
    plan = plan_of(text)
    (line,) = plan.untranslated
    assert reason in line and created == len(plan.fence_changes)


def test_only_what_pacemaker_uses_is_to_be_enabled():
    stopped = "primitive f stonith:fence_apc meta target-role=Stopped"
    assert [] == plan_of(stopped).fence_commands
    assert [] == plan_of(DEVICES + "property stonith-enabled=false").fence_commands


def test_devices_that_are_left_out_become_commands_without_passwords():
    plan = plan_of(DEVICES)
    leave_devices_out(plan, "no agent")
    assert [] == plan.fence_changes and "hunter2" not in repr([*fencing_lines(plan), plan.data()])
    assert plan.fence_commands[0].endswith("Action=reboot Timeout=60000 ip=192.0.2.7 passwd=SECRET")


def test_two_nodes_with_devices_are_offered_fencing_as_their_tie_breaker():
    def two_nodes(text):
        return translate(to_cib(f"node NODE1\nnode NODE2\n{text}").xml)

    plan = two_nodes(DEVICES + "property priority-fencing-delay=15")
    assert "cluster config set FencingTieBreaker=1" == plan.fence_commands[-1]
    assert any("FencingTieDelay=15" in note for note in plan.fence_notes)
    assert [] == plan.untranslated
    assert not any("FencingTieBreaker" in each for each in two_nodes("").fence_commands)
