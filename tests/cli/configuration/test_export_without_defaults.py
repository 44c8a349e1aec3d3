"""``/export /nodefaults``: the file is short, and means the same as the full export."""

from __future__ import annotations

import pytest

from clussvc.admin.document.defaults import with_defaults, without_defaults
from clussvc.admin.server import AdminServer
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MIN
from cluster_cli.inputs.documents import parse_yaml
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import APPLICATION, Cluster, cluster

__all__ = ["cluster"]

DRIFT = (
    "/prop QuarantineThreshold=2",
    "node NODE2 /prop Description=second",
    "group WEB /prop FailoverPeriod=1 FailbackWindowStart=1 FailbackWindowEnd=2 AntiAffinityClassNames=a,b",
    "group WEB /setowners:NODE2,NODE1",
    "res APP /prop RestartThreshold=9 IsAlivePollInterval=5000 SeparateMonitor=1",
    "res APP /removeowner:NODE3",
    "res APP /adddependency:BASE",
    "fence BMC /prop Verify=0",
    "group WEB /online",
)


@pytest.fixture(autouse=True)
def configured(cluster):
    cluster(f"res BASE /create /group:WEB {APPLICATION}", "group WEB /prop FailoverThreshold=0", "group EMPTY /create")
    cluster("fence BMC /create /node:NODE1 /agent:fence_ipmilan /priv ip=bmc.test")


def test_only_chosen_values_are_exported(cluster):
    document = parse_yaml(cluster("/export /nodefaults"))
    application = {"Type": "Generic Application", "Parameters": {"CommandLine": "/bin/true"}}
    assert next(iter(document.items())) == ("omitted values", "default")
    assert document["groups"]["WEB"] == {"FailoverThreshold": 0, "Resources": {"APP": application, "BASE": application}}
    assert document["groups"]["EMPTY"] == document["nodes"]["NODE1"] == {}
    assert parse_yaml(linux_style(cluster, "config export --no-defaults")) == document


@pytest.mark.parametrize("changes", [(), DRIFT], ids=["defaults", "chosen values"])
def test_it_changes_nothing_here_and_reproduces_the_configuration_elsewhere(cluster, tmp_path, capsys, changes):
    cluster(*changes, f"/export:{tmp_path}/short.yaml /nodefaults")
    cluster(f"/apply:{tmp_path}/short.yaml /yes", f"/apply:{tmp_path}/short.yaml /yes /prune", status=3)
    (tmp_path / "other").mkdir()
    empty = Cluster(tmp_path / "other", capsys)
    with AdminServer(empty.access, empty.socket):
        empty("/prop UtcOffsetMinutes=60", f"/apply:{tmp_path}/short.yaml /yes")
        assert empty("/export") == cluster("/export")


def test_a_value_that_was_changed_since_goes_back_to_its_default(cluster):
    full, short = cluster("/export"), cluster.file(cluster("/export /nodefaults"))
    cluster(*DRIFT)
    assert "RestartThreshold: 9 -> 3" in cluster(f"/apply:{short} /whatif")
    cluster(f"/apply:{short} /yes")
    # Adding the owners back lists every node, as it does with a full export.
    assert cluster("/export").replace("\n        - NODE1\n        - NODE2\n        - NODE3", " '*'") == full


@pytest.mark.parametrize("first_line", ["", "Omitted Values: Unchanged"])
def test_without_the_first_line_a_changed_value_stays(cluster, first_line):
    short = cluster.file(cluster("/export /nodefaults").replace("omitted values: default", first_line))
    cluster(*DRIFT)
    cluster(f"/apply:{short} /yes", status=3)


def test_an_edited_file_resets_only_the_objects_that_it_names(cluster):
    cluster(*DRIFT)
    edited = cluster.file("omitted values: default\nGroups:\n  web:\n    failoverperiod: 2\n    persistentstate: 1")
    cluster(f"/apply:{edited} /yes")
    assert (cluster.group("WEB").failover_period_h, cluster.group("WEB").failover_threshold) == (2, 10)
    assert cluster.group("WEB").persistent_state and cluster.resource("APP").restart_threshold == 9


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("omitted values: yes", "'default' or 'unchanged'"),
        ("omitted values: default\ngroups: WEB", "must list objects"),
    ],
)
def test_a_malformed_file_is_refused(cluster, text, message):
    assert message in cluster(f"/apply:{cluster.file(text)} /yes", status=87)


def test_a_former_default_is_not_omitted():
    short = without_defaults({"cluster": {"TimingProfile": "lan"}})
    assert with_defaults(short, Config(cluster="c", name="C", level=LEVEL_MIN))["cluster"]["TimingProfile"] == "lan"


@pytest.mark.parametrize("option", ["", "--no-defaults"])
def test_durations_have_units_and_the_file_changes_nothing(cluster, tmp_path, option):
    cluster(*DRIFT, "res APP /prop RestartPeriod=1800000", "res APP /priv HookTimeout=120")
    linux_style(cluster, f"config export {tmp_path}/units.yaml {option}")
    group = parse_yaml((tmp_path / "units.yaml").read_text())["groups"]["WEB"]
    resource = group["Resources"]["APP"]

    assert (group["FailoverPeriod"], resource["RestartPeriod"]) == ("1h", "30min")
    assert resource["Parameters"]["HookTimeout"] == "2min"
    cluster(f"/apply:{tmp_path}/units.yaml /yes /prune", status=3)


def test_programs_and_the_cluster_exe_syntax_get_numbers(cluster):
    for text in (linux_style(cluster, "config export --output json"), cluster("/export")):
        assert parse_yaml(text)["groups"]["WEB"]["FailoverPeriod"] == 6
