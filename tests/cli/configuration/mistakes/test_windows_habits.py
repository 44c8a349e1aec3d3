"""Lines from batch files for Windows that cannot work get an error that names the remedy."""

from __future__ import annotations

import pytest

from clussvc.model.aliases import TYPE_SUBSTITUTES
from clussvc.model.messages import Message
from clussvc.model.security.redaction import without_quoted_values
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.resources.value_rules import check_absolute
from clussvc.state.updates import RegisterType, SetGroupProperties
from cluster_cli.lab.cluster import run_cli
from tests.cli.configuration.test_restore import APPLICATION, cluster
from tests.operations.harness import run_command

__all__ = ["cluster"]

INVALID = 87
NO_TYPE = 5078 & 0xFF
NO_NETWORK = 5045 & 0xFF
UNREACHABLE = 1753 & 0xFF


@pytest.fixture(autouse=True)
def no_certificates(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("CLUSSVC_CERTS", raising=False)


@pytest.mark.parametrize("line", ["/cluster:NODE2 group", "node2 group NEW /create"])
def test_nothing_answers_for_a_node_that_is_down(cluster, line):
    cluster("/cluster:NODE2 group")
    cluster.access.kill("NODE2")

    assert "NODE2 is down" in cluster(line, status=UNREACHABLE)
    assert cluster.group("NEW") is None


def test_a_node_without_quorum_does_not_answer_for_another(cluster):
    cluster.access.quorum = False

    assert "NODE2" in cluster("/cluster:NODE2 group", status=UNREACHABLE)


@pytest.mark.parametrize(("typed", "ours"), [("MSMQ", "Message Queuing"), ("msmq triggers", "Message Trigger")])
def test_a_type_of_windows_is_refused_with_its_substitute(cluster, typed, ours):
    cluster.access.execute(RegisterType(declaration=next(one for one in built_in_declarations() if one.name == ours)))

    assert f"Use {ours!r}" in cluster(f'res Q /create /group:WEB /type:"{typed}"', status=NO_TYPE)


def test_every_substitute_is_a_built_in_type():
    names = {info.name for info in built_in_declarations()}

    assert TYPE_SUBSTITUTES.keys() <= names
    assert names.isdisjoint(name for windows_names in TYPE_SUBSTITUTES.values() for name in windows_names)


@pytest.mark.parametrize("path", ["/etc/old.vbs", "/etc/OLD.JS", "/etc/old.wsf", r"C:\old.vbs", r"%windir%\old.vbs"])
def test_a_script_for_windows_is_refused_with_the_guide(cluster, path):
    cluster('res S /create /group:WEB /type:"Generic Script"')

    output = cluster(f"res S /priv ScriptFilepath='{path}'", status=INVALID)

    assert "Python" in output and "writing-resources.md" in output


@pytest.mark.parametrize(
    "line",
    [
        "group WEB /prop FailbackWindowStart=5 FailbackWindowEnd=5",
        "group WEB /prop FailbackWindowStart=4",
        "group WEB /prop FailbackWindowEnd=0",
        "group NEW /create /prop FailbackWindowStart=0 FailbackWindowEnd=0",
    ],
)
def test_a_failback_window_needs_two_different_hours(cluster, line):
    cluster("group WEB /prop FailbackWindowStart=0 FailbackWindowEnd=4")

    assert "the same hour" in cluster(line, status=INVALID)
    cluster("group WEB /prop FailbackWindowStart=-1 FailbackWindowEnd=-1")


def test_a_stored_window_of_equal_hours_is_kept_and_restored(cluster):
    window = {"FailbackWindowStart": 5, "FailbackWindowEnd": 5}
    assert cluster.access.execute(SetGroupProperties(group=cluster.group("WEB").id, common=window)) is None
    backup = cluster.backup()

    cluster("group WEB /prop Description=shop", "group WEB /prop FailbackWindowEnd=6", f"/restore:{backup} /yes")

    assert 5 == cluster.group("WEB").failback_window_end_h


@pytest.mark.parametrize("option", ["/moveto", "/online"])
def test_a_move_against_anti_affinity_gets_a_note(cluster, option):
    cluster("group DB /create /node:NODE2", f"res SQL /create /group:DB {APPLICATION}")
    cluster("group WEB /prop AntiAffinityClassNames=sql", "group DB /prop AntiAffinityClassNames=sql")
    cluster("group WEB /online:NODE1", "group DB /online:NODE2")

    assert "anti-affinity" not in cluster(f"group DB {option}:NODE3")
    assert "NODE1 hosts WEB, which has anti-affinity with DB" in cluster(f"group DB {option}:NODE1")
    assert "Once another node is available" not in run_cli(cluster.socket, ["status"]).stdout


@pytest.mark.parametrize("line", ["node NODE2 /rename:NEW", "node NODE2 /ren:NEW", "node rename NODE2 NEW"])
def test_the_rename_of_a_node_is_refused_with_the_remedy(tmp_path, line):
    assert "evict it" in run_command(tmp_path, *line.split()).stderr


def test_an_unknown_network_is_refused_with_the_known_ones(cluster):
    cluster('res IP /create /group:WEB /type:"IP Address" /priv Address=10.0.0.50 SubnetMask=24')

    assert "Cluster Network 1" in cluster('res IP /priv Network="Public Network"', status=INVALID)
    assert "Cluster Network 1" in cluster("network Public /prop", status=NO_NETWORK)


def test_backslashes_are_echoed_as_typed(cluster):
    assert r"'S:\one'" in cluster(r"res APP /priv CurrentDirectory='S:\one'", status=INVALID)
    assert r"'AD\WEB'" in cluster(r"group 'AD\WEB' /online", status=5013 & 0xFF)
    assert r"'%windir%\x'" in check_absolute({"Path": r"%windir%\x"}, "Path")[0]
    assert r"'a\\b\n'" == Message("{name!r}", name="a\\b\n")


def test_a_secret_with_a_backslash_is_masked():
    assert "a" not in without_quoted_values(Message("{value!r}", value=r"a\b"), [r"a\b"])


@pytest.mark.parametrize("line", ["/cluster:NODE9 group", "NODE9 /ver", "nodeb group"])
def test_an_unknown_target_is_not_taken_for_a_mistyped_object(cluster, line):
    assert "did you mean" not in cluster(line, status=UNREACHABLE)
    assert "did you mean 'node'" in cluster("nod /ver", status=UNREACHABLE)
