"""Imports keep the meaning of a working configuration, and their reports use the syntax that was typed."""

import re

import pytest

from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers import keepalived
from tests.cli.configuration.test_keepalived import SCRIPT, instance
from tests.cli.importers import test_command
from tests.cli.importers.test_command import FEEDS, WEB

access, cluster = test_command.access, test_command.cluster
PAIR = ("NODE1", "NODE2")
AGENT = """#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="strict"><actions><action name="validate-all" timeout="20s"/></actions>
</resource-agent>' ;;
validate-all) exit 2 ;;
esac
"""


def pair(weight):
    track = f"track_script {{ chk weight {weight} }}"
    backup = instance("priority 100", track, name="OTHER", state="BACKUP").replace("eth0", "ens3")
    return [(SCRIPT + backup, None), (SCRIPT + instance("priority 150", track), None)]


@pytest.mark.parametrize(("weight", "moves"), [(-60, True), (60, True), (-2, False), (2, False)])
def test_both_keepalived_files_show_whether_a_weight_moves_the_address(weight, moves):
    plan = keepalived.translate_several(pair(weight), PAIR, PAIR)
    _, group = plan.groups

    assert (group.name, group.preferred, plan.untranslated) == ("VI", ["NODE2", "NODE1"], [])
    assert moves == ("SoftLocalDependencies" in group.common) and "Network" not in group.resources[0].private


@pytest.mark.parametrize("nodes", [(), ("NODE1", "node1"), ("NODE1", "NODE9"), (*PAIR, "NODE1")])
def test_the_node_of_a_file_is_not_guessed(nodes):
    with pytest.raises(CommandFailed):
        keepalived.translate_several(pair(2), PAIR, nodes)


def test_the_heaviest_check_decides():
    text = SCRIPT + instance("track_interface { eth1 weight -10 }", "track_script { chk weight -90 }")
    assert keepalived.translate(text).groups[-1].common["SoftLocalDependencies"] == ["chk", "link-eth1"]


def test_a_pair_is_imported_with_one_command(cluster, tmp_path):
    (tmp_path / "node3.conf").write_text(instance("priority 150"))
    backup = "global_defs { router_id node1 }\n" + instance(state="BACKUP")
    line = f"config import-from - {tmp_path}/node3.conf"

    assert "preferably on NODE3 NODE1" in cluster(f"{line} --dry-run", backup).stdout
    assert "preferably on NODE1 NODE2" in cluster(f"{line} --node NODE2 --node NODE1", backup).stdout


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        (WEB + b"primitive d ocf:a:b params opt=lrm://", "resource set d --secret-file opt=/var/lib/pacemaker/lrm/"),
        (WEB + b'primitive d ocf:a:b params passwd="****"', "resource set d --secret-file passwd=FILE"),
        (WEB + FEEDS.replace(b"hunter2", b"lrm://"), "fence set a-NODE2-1 --secret-file password=/var/lib/"),
        (WEB + FEEDS.replace(b"fence_apc", b"fence_none"), "fence create a-NODE2-1 --node NODE2 --agent fence_none"),
        ("pcs resource create d ocf:a:b opt=$KEY", "output of a command"),
        (instance().replace("eth0", "${_ENV NIC}"), "is not in the file"),
        (instance().replace("eth0", "$NIC"), "is not in the file"),
        ("[a]\npath = /a\nhosts allow = %$(HOSTS)", "old server's environment"),
        (instance(state="BACKUP"), "cluster group set-owners VI NODE NODE"),
    ],
)
def test_what_is_not_in_the_file_is_reported_in_the_typed_syntax(cluster, text, remedy):
    done = cluster("config import-from - --dry-run", text)
    output = done.stdout + done.stderr

    assert remedy in output and not re.search(r"is complete|lrm://|[ (]/(node|test|prop|priv)\b", output)


def test_an_agent_cannot_veto_the_import(cluster, access, tmp_path, monkeypatch):
    agent = tmp_path / "resource.d/test/strict"
    agent.parent.mkdir(parents=True)
    agent.write_text(AGENT)
    agent.chmod(0o755)
    monkeypatch.setenv("OCF_ROOT", str(tmp_path))
    text = WEB + b"primitive a ocf:test:strict\nprimitive b ocf:test:strict params undeclared=1"

    assert "rejects these values" in cluster("config import-from -", text).stdout
    assert all(access.config().resource_named(name).private["MetaAttributes"] == ("validate=false",) for name in "ab")
    refused = cluster("config import-from - --dry-run", text)
    assert refused.exit_code and "Group web" in refused.stdout
