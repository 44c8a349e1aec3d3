"""Translation of keepalived.conf."""

from __future__ import annotations

from ipaddress import ip_network

import pytest

from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.keepalived import is_keepalived, translate

NODES = ("lb1", "lb2", "lb3")
GLOBALS = "global_defs { router_id LB2.example.com }\nglobal_defs { script_user nobody }\n"
SCRIPT = """vrrp_script chk
{
    script "/bin/check 'a #b'"  ! it's a comment
    interval 0.5
    fall 3
    user www-data adm
}
"""


def instance(*lines, name="VI", address="192.0.2.50/24", state="MASTER"):
    head = (f"vrrp_instance {name} {{", f"state {state}", "interface eth0", f"virtual_ipaddress {{ {address} }}")
    return "\n".join((*head, *lines, "}\n"))


def planned(text):
    return translate(text + GLOBALS, None, NODES)


def private(group):
    return [each.private for each in group.resources]


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_an_address_with_a_tracked_script(newline):
    more = ("track_script { chk }", "authentication {", "auth_pass a'{b", "}", "preempt_delay 5", "advert_int 1")
    text = SCRIPT + instance(*more, "virtual_ipaddress_excluded { 2001:db8::50/64 dev eth1 }")
    plan = planned(text.replace("\n", newline))
    check, group = plan.groups

    assert is_keepalived(text) and not plan.untranslated
    assert private(check) == [
        {"Kind": "command", "Target": "/bin/check 'a #b'", "User": "www-data:adm"}
        | {"Interval": "500", "Timeout": "500", "Fall": "3", "Rise": "1"}
    ]
    assert [*plan.lines()][2:5] == [
        "Group VI, preferably on lb2, FirmLocalDependencies=chk FailoverOrder=best AutoFailbackType=1 FailbackDelay=5",
        "  VI-ip: IP Address Address=192.0.2.50 SubnetMask=24 Network=eth0",
        "  VI-ip-2: IPv6 Address Address=2001:db8::50 PrefixLength=64 Network=eth1",
    ]
    assert translate(text, None, NODES, "LB3").groups[1].preferred == ["lb3"] != group.preferred


def test_weights_processes_and_links():
    process = "vrrp_track_process web {\nprocess nginx\nquorum 2\nterminate_delay 1\nweight 10\n}\n"
    tracks = ("track_process { web }", "track_script { chk weight 0 reverse }", "track_interface { eth2 }")
    plan = planned(SCRIPT + process + instance(*tracks, address="192.0.2.50/24 dev eth1"))
    checks = {each.name: private(each)[0] for each in plan.groups}

    assert not plan.untranslated
    assert plan.groups[-1].common["FirmLocalDependencies"] == ["link-eth2", "not-chk", "link-eth0"]
    assert plan.groups[-1].common["SoftLocalDependencies"] == ["web"]
    assert checks["not-chk"].items() >= {"Invert": "1", "Rise": "3", "Fall": "1"}.items()
    assert checks["web"].items() >= {"MinProcesses": "2", "Fall": "5", "Rise": "1"}.items()


def test_a_sync_group_with_notify_scripts():
    sync = 'vrrp_sync_group G {\ngroup { A B }\nnotify "/bin/any x" root\n}\n'
    first = instance("track_script { chk weight 5 }", "notify_master /bin/up", "notify_backup /bin/down", name="A")
    (group,) = planned(SCRIPT + sync + first + instance(name="B", address="192.0.2.51/24")).groups
    *_, specific, general = private(group)

    stops = dict.fromkeys(("OnOffline", "OnFailure", "OnShutdown"), "/bin/down")
    assert specific == {"User": "nobody", "OnOnline": "/bin/up", **stops}
    assert general["OnShutdown"] == "/bin/any x GROUP G BACKUP 0"
    assert (general["User"], general["OnFailure"]) == ("root", "/bin/any x GROUP G FAULT 0")
    assert group.resources[-1].needs == ("A-ip", "B-ip")


def test_conditions_rank_the_nodes():
    parameters = "$P=50\n@lb3 $P=200\n@lb1 $P=100\n$BODY= \\\npriority $P \\\nnotify /bin/any\n$NET=192.0.2\n"
    plan = planned(parameters + instance("$BODY", address="${NET}.7/24", state="BACKUP"))
    assert (plan.groups[0].preferred, plan.untranslated) == (["lb3", "lb1", "lb2"], [])


def test_nopreempt_needs_no_ranking():
    plan = planned(instance("nopreempt", state="BACKUP"))
    assert "AutoFailbackType" not in plan.groups[0].common and not plan.untranslated


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (instance("nopremt"), "5: nopremt: unknown or unsupported in vrrp_instance"),
        (instance("use_vmac"), "5: use_vmac: addresses use the MAC"),
        (instance("priority 100 nopreempt"), "5: priority has more words"),
        (instance("track_script { gone }"), "5: there is no vrrp_script gone"),
        (instance("track_interface { eth1 weight 5\neth2 weight 9 }"), "6: the weight 9 is not added"),
        (instance("notify_stop /bin/a", "notify_backup /bin/b"), "5: notify_stop is left out"),
        (instance("@main priority 200", "@lb1 priority 50"), "5: @main names no node"),
        (instance("@lb1 interface eth7", address="192.0.2.50"), "1: VI differs on lb1"),
        (instance(state="BACKUP"), "1: the file does not show which node has the highest priority"),
        (instance(address="192.0.2.5/24 label eth0:1"), "4: 192.0.2.5 is imported without 'label eth0:1'"),
        (instance(address="192.0.2.500"), "4: '192.0.2.500' is not an IP address"),
        ("include /nonexistent/*.conf\n", "1: include: no file matches"),
        ("~SEQ(N, 1, 3) $BLOCK\n", "1: ~SEQ: repetitions"),
        (
            "virtual_server 192.0.2.5 80 {\npersistence_timeout 9\nreal_server 192.0.2.6 80 { weight 3 }\n}\n",
            "1: virtual_server 192.0.2.5 80: the counterpart is an NLB cluster on 192.0.2.6 (weight 3) with a TCP port"
            " rule for 192.0.2.5 port 80, affinity single",
        ),
    ],
)
def test_losses_are_reported_with_their_line(text, expected):
    assert planned(text).untranslated[0].startswith(f"standard input:{expected}")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (instance("track_script {"), ":1: the block of vrrp_instance is not closed"),
        (instance("@main priority 200"), ":5: @main names no node"),
        (instance("}"), ":6: '}' belongs to no block"),
        (instance("priority high"), ":5: priority is 'high'"),
        (instance('notify "/bin/x'), ":5: a quotation mark"),
        (instance() * 2, ":6: vrrp_instance VI is defined twice"),
        ("$A=${A}${A}\n$A\n", ":2: .* refers to itself"),
    ],
)
def test_malformed_files_are_refused(text, expected):
    with pytest.raises(CommandFailed, match=expected):
        planned(text)


def test_includes_are_relative_to_their_file_and_loops_are_refused(tmp_path):
    main, parts = tmp_path / "keepalived.conf", tmp_path / "conf.d"
    parts.mkdir()
    main.write_text(GLOBALS + "include conf.d/*.{conf,cfg}\n")
    (parts / "a.conf").write_text(instance("include common", name="A"))
    (parts / "b.cfg").write_text(instance("include common", name="B", address="192.0.2.51/24"))
    (parts / "common").write_text("\nvrf blue\n")

    plan = translate(main.read_text(), main, NODES)
    assert [each.name for each in plan.groups] == ["A", "B"]
    assert plan.untranslated == [f"{parts}/common:2: vrf: unknown or unsupported in vrrp_instance"]

    (parts / "common").write_text("include ../*.conf\n")
    with pytest.raises(CommandFailed, match=r"common:1: including .* forms a loop"):
        translate(main.read_text(), main, NODES)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (instance("track_interface { eth1 weight 5 }", "nopreempt"), "5: with nopreempt"),
        (instance('notify_master "date > /run/x"'), "5: the command has shell syntax"),
        (instance("notify_stop /bin/true"), "5: notify_stop also runs for a drain"),
        (instance("notify /nope/notify"), "5: /nope/notify is missing"),
        (SCRIPT + instance("track_script { chk }"), "3: /bin/check is missing"),
    ],
)
def test_remarks_on_translated_lines_are_notes(text, expected):
    plan = planned(text)
    assert expected in " ".join(plan.notes) and not plan.untranslated


def test_an_address_gets_the_prefix_length_of_the_nodes_subnet():
    plan = translate(instance(address="192.0.2.50/16"), subnets=[ip_network("192.0.2.0/24")])
    assert private(plan.groups[0])[0]["SubnetMask"] == "24"


@pytest.mark.parametrize("subnets", [[], [ip_network("192.0.2.0/24"), ip_network("2001:db8::/64")]])
@pytest.mark.parametrize(
    ("address", "name", "length"),
    [("192.0.2.50/32", "SubnetMask", "32"), ("192.0.2.50", "SubnetMask", "32"), ("2001:db8::5", "PrefixLength", "128")],
)
def test_a_host_prefix_is_kept(address, name, length, subnets):
    plan = translate(instance(address=address), subnets=subnets)

    assert length == private(plan.groups[0])[0][name]
    assert "prefix length" not in " ".join(plan.notes)
