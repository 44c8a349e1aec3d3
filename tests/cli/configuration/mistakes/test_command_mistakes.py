"""Mistakes on the command line get one line with a remedy, and cluster.exe lines keep their exit codes."""

from dataclasses import replace

import pytest

from clussvc.model.facts.nodes.phases import NodeStops
from clussvc.model.states import NodePhase
from clussvc.plugin.commands.session import WaitState
from cluster_cli.commands.administration.configuration import _started_groups
from cluster_cli.commands.common import describe_pending
from cluster_cli.commands.nodes import whole_cluster
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]


@pytest.fixture
def web(run):
    run("group create WEB")
    run("resource create APP --group WEB --type 'Generic Script' ScriptFilepath=/s.py")
    return run


def test_a_mistyped_command_gets_one_line_with_the_command_meant(web):
    for line, code, advice in (
        ("group stop", 2, "'cluster group stop --help'"),
        ("statsu", 217, "'cluster status'"),
        ("stop", 2, "Add --all"),
        ("group WEB stop", 2, "'cluster group stop WEB'"),
        ("res APP set Password=hunter2", 2, "'cluster resource set APP ...'"),
        ("group satrt WEB", 2, "'cluster group start WEB'"),
        ("grup list", 2, "'cluster group list'"),
    ):
        done = web(line)
        assert (code, 1, True) == (done.exit_code, done.output.count("\n"), advice in done.stderr), done.output
    assert "System error 87" in web("group Cluster Group /status").stderr
    assert '"code": "bad-syntax"' in web("group move --output json").stdout


def test_list_shows_the_list_even_if_an_object_has_that_name(web):
    for kind in ("group", "node", "resource", "network", "fence", "restype"):
        done = web(f"{kind} list")
        assert (0, web(f"{kind} list --all").output) == (done.exit_code, done.output)
    web("group list /create")
    assert "WEB" in web("group list").output


def test_a_rollback_needs_the_number_of_an_event(web, access):
    for number in ("0", "2", "1135", "9" * 30):
        done = web(f"config rollback {number} --force")
        assert (1, True) == (done.exit_code, "has no event" in done.stderr), done.output
    assert access.config().group_named("WEB")
    old = web("/restore:1135 /whatif")
    assert old.exit_code and "This node has no event 1135" in old.stderr
    assert not web(f"/restore:{access.history(after=0, limit=1)[0].cursor} /whatif").stderr


def test_setting_the_current_value_is_no_change_and_does_not_block_an_undo(web, access):
    web("group set WEB FailoverThreshold=5")
    again = web("group set WEB FailoverThreshold=5")
    assert "No change to group 'WEB': FailoverThreshold was already 5.\n" == again.output
    assert web("group unset WEB Description").stdout.startswith("No change")
    assert 0 == web("config undo last").exit_code
    assert 10 == access.config().group_named("WEB").failover_threshold
    web("resource set APP Password=one")
    assert web("resource set APP Password=two").stdout.startswith("Changed")


@pytest.mark.parametrize(("new", "old"), [("", ""), ("--dry-run", "/whatif")])
def test_a_doubtful_property_is_reported_by_the_command_and_by_its_preview(web, new, old):
    for setting, option, refusal, note in (
        ("ScriptFilePth=/x", "/priv", "did you mean 'ScriptFilepath'", "you may mean ScriptFilepath"),
        ("IsAlivePollInterval=10", "/prop", "write 10s or 10ms", "for 10 seconds write 10s"),
    ):
        refused, noted = web(f"resource set APP {setting} {new}"), web(f"res APP {option} {setting} {old}")
        assert (2, True) == (refused.exit_code, refusal in refused.stderr), refused.output
        assert (0, True) == (noted.exit_code, note in noted.stderr), noted.output


def test_other_filters_report_a_mistake(web):
    for line in ("group list --all --node N9", "resource list --all --group WBE", "fence list --all --node N9"):
        assert 4 == web(line).exit_code, line
    assert "No name matches 'WBE'" in web("group list WBE").stderr


def test_the_level_of_an_error_is_spelled_out(run, access):
    access.kill("NODE3")
    assert "1135  ERROR  Node NODE3" in run("events list").stdout


def test_a_notification_may_name_the_events_of_suspension(run):
    assert 0 == run("config set NotifyEvents=group.resumed,group.terminated").exit_code


def test_a_mistyped_event_filter_is_an_error_in_both_syntaxes(web):
    for filters, code, advice in (
        ("--object WBE", 4, "did you mean 'WEB'"),
        ("--kind rgoup", 2, "did you mean 'group'"),
        ("--kind group.move", 2, "did you mean 'group.moved'"),
        ("--kind error", 2, "use cluster, node, group"),
        ("--since 1h --until 2h", 2, "swap --since and --until"),
        ("--since 2999-01-01", 0, "in the future"),
        ("--by nobody-here", 0, "no change by 'nobody-here'"),
        ("--kind rare.event", 0, "no event named 'rare.event'"),
        ("--kind fence --object web", 0, "No event matches"),
        ("--after 99999999", 0, "No event matches"),
    ):
        done = web(f"events list {filters}")
        assert (code, "", True) == (done.exit_code, done.stdout, advice in done.stderr), done.output
    old = web("events /object:WBE")
    assert (87, True) == (old.exit_code, "did you mean 'WEB'" in old.stderr)
    web("group delete WEB --force")
    assert 0 == web("events list --object WEB --kind fence").exit_code


def test_a_loss_of_quorum_that_the_command_does_not_cause_needs_no_force(web, access):
    web("group start WEB")
    access.kill("NODE3")
    assert 7 == web("node stop NODE2").exit_code
    access.hold = True
    web("node stop NODE2 --force")
    assert "whether or not" in web("group stop WEB --dry-run").stdout
    access.quorum = False
    assert [6, 6] == [web(line).exit_code for line in ("group stop WEB", "node stop NODE1")]


def test_a_shutdown_speaks_of_no_remaining_nodes_and_advises_the_same_syntax(web, monkeypatch):
    assert "remaining" not in web("stop --all --dry-run").output
    monkeypatch.setattr(whole_cluster, "_still_answers", lambda session: (WaitState.DONE, ""))
    assert web("stop --all --force").output.endswith("run on any node: cluster start --all\n")


def test_a_shutdown_names_the_running_operations(web, access):
    access.runs_operations = False
    web("node restart NODE2 --no-wait")

    for line in ("stop --all", "stop --all --dry-run"):
        assert "Operation 1 (restart of the service on node 'NODE2') is running" in web(line).output


@pytest.mark.parametrize("phase", [NodePhase.STOPPING, NodePhase.STOPPED])
def test_a_stopping_node_does_not_give_its_state_as_the_reason(run, access, monkeypatch, phase):
    view = replace(access.view(), phase=phase, note=NodeStops())
    monkeypatch.setattr(access, "view", lambda: view)
    assert f"Note: NODE1 {phase.activity}.\n" == run("node list --all").stderr


def test_status_shortens_nothing_in_a_pipe_and_names_the_node_of_a_missing_replica(run, access):
    run("group create SQL --template postgresql-ha address=10.0.0.60/24")
    run("group start --all")
    for number in range(20):
        run(f"group G{number} /create")
    access.kill("NODE3")

    shown = run("status").stdout

    assert run("status --full").stdout == shown
    assert "NODE3 not running" in shown


def test_a_missing_command_or_a_name_of_another_kind_is_pointed_out(web):
    for line, code, advice in (
        ("availability shoow", 2, "'cluster availability show'"),
        ("explain WBE", 149, "did you mean 'WEB'"),
        ("simulate NODE2 down", 87, "cluster simulate node NAME down"),
        ("resource move WEB NODE2", 4, "there is a group with that name"),
        ("resource move APP NODE2", 4, "there is a node with that name"),
        ("status NODE1", 4, "there is a node with that name"),
    ):
        done = web(line)
        assert (code, 1, True) == (done.exit_code, done.output.count("\n"), advice in done.stderr), done.output
    assert "System error 5013" in web("explain WBE /last").stderr


def test_explain_takes_the_same_options_in_both_syntaxes(web):
    for name, new, old in (
        ("group explain WEB", "--last", "/last"),
        ("group explain WEB", "--node NODE2", "/node:NODE2"),
        ("resource explain APP", "--changes", "/changes"),
        ("node explain NODE1", "--refusals", "/refusals"),
    ):
        done = web(f"{name} {new} -o json")
        assert (0, web(f"explain {name.split()[-1]} {old} --output json").stdout) == (done.exit_code, done.stdout)
        assert done.stdout != web(f"{name} -o json").stdout


def test_a_move_to_the_owner_reports_that_it_does_not_stop_a_failback(web, access):
    assert "Note: WEB is already on NODE1, so nothing was changed.\n" == web("group move WEB NODE1").stderr
    web("group set WEB AutoFailbackType=1 FailbackWindowStart=22 FailbackWindowEnd=23")
    web("group set-owners WEB NODE2 NODE1")
    assert "It will fail back after NODE2 next joins" in web("group start WEB --on NODE1").stderr
    web("node pause NODE2")
    web("node resume NODE2")
    before = access.config().group_named("WEB")

    for line, remedy in (
        ("group move WEB NODE1", "cluster group set WEB AutoFailbackType=0"),
        ("group move WEB NODE1 --dry-run", "cluster group set WEB AutoFailbackType=0"),
        ("group WEB /moveto:NODE1", "cluster group set WEB AutoFailbackType=0"),
    ):
        done = web(line)
        assert (0, True, True) == (done.exit_code, "failback is pending" in done.stderr, remedy in done.stderr), line
    assert before == access.config().group_named("WEB")
    assert not web("group move WEB NODE3").stderr
    assert "failback" not in web("group move WEB NODE3").stderr


def test_rebalance_with_an_option_is_the_command_even_if_a_cluster_has_that_name(run):
    for options in ("--wait", "--force", "--force --wait"):
        assert run(f"rebalance {options}").output == "No move would improve the placement.\n"
    run("/rename:rebalance")
    status = run("rebalance --force")
    assert status.exit_code == 0 and "No move" in status.output


def test_pending_moves_are_described():
    assert describe_pending("move", ["A"], 2) == "1 of 2 groups has not moved yet: A."
    assert describe_pending("online", [*"ABCDEF"], 6) == "6 of 6 groups are not online yet: A, B, C, D, E and 1 more."


def test_a_guessed_option_of_confirmation_gets_the_right_one(web):
    assert "needs --force" in web("config apply c.yaml --yes").stderr
    assert "/withresources to delete" in web("group WEB /delete /force").output
    assert 0 == web("group WEB /delete /withresources /yes").exit_code


def test_an_apply_names_the_secret_that_a_new_resource_lacks(run):
    run("group create A --template bgp address=192.0.2.50 neighbors=10.0.0.254 local_as=65001 password=s3cret")
    run("config export c.yaml")
    assert "lacks its secret" not in run("config apply c.yaml --dry-run").output
    for name in ("A", "BGP"):
        assert 0 == run(f"group delete {name} --force").exit_code

    applied = run("config apply c.yaml --force")

    assert "cluster resource set 'BGP Speaker' --secret-file Password=FILE" in applied.output, applied.output


STARTING_FILE = """
groups:
  GOOD: {PersistentState: online, Resources: {FINE: {Type: Generic Application, Parameters: {CommandLine: /bin/a}}}}
  WEB: {PersistentState: online, Resources: {APP: {Type: Generic Application, Parameters: {CommandLine: /bin/b}}}}
"""


@pytest.mark.parametrize(
    ("option", "fault", "exit_code", "text"),
    [
        ("--wait", None, 0, "The change was made."),
        ("--wait", "fails", 1, "it was told to fail"),
        ("--timeout 1", "hangs", 8, "has not finished starting. It waits for"),
        ("--no-wait", "fails", 0, "The change was made."),
        ("", "fails", 0, "The change was made."),
    ],
)
def test_an_apply_waits_for_what_it_starts_if_asked(run, access, tmp_path, option, fault, exit_code, text):
    (tmp_path / "c.yaml").write_text(STARTING_FILE)
    run("group create GOOD")
    run("group create WEB")
    access.failing = {"APP"} if fault == "fails" else set()
    access.hold = fault == "hangs"

    applied = run(f"config apply c.yaml {option}")

    assert (exit_code, True) == (applied.exit_code, text in applied.output), applied.output


def test_an_apply_names_the_new_groups_that_it_does_not_start(run, tmp_path):
    (tmp_path / "c.yaml").write_text(STARTING_FILE.replace("WEB: {PersistentState: online, ", "WEB: {"))

    assert "not started: WEB. To start a group: cluster group start WEB" in run("config apply c.yaml").output
    assert "not started" not in run("config apply c.yaml").output


def test_explain_points_to_the_outage_of_a_group_that_is_online_again(run, access, tmp_path, monkeypatch):
    monkeypatch.setattr("clussvc.admin.handlers.insight.wall_ms", access._now_ms)
    (tmp_path / "c.yaml").write_text(STARTING_FILE)
    run("config apply c.yaml --wait")
    assert "--last" not in run("explain WEB").output

    access.kill(access.config().node_name(access.config().group_named("WEB").owner))

    assert "cluster explain WEB --last" in run("explain WEB").output
    assert " --last" in run("explain").output


def test_an_apply_does_not_wait_for_a_group_that_it_does_not_start(run, access, tmp_path):
    (tmp_path / "c.yaml").write_text(STARTING_FILE)
    access.failing = {"APP"}
    run("config apply c.yaml")
    (tmp_path / "c.yaml").write_text(STARTING_FILE.replace("WEB: {", "WEB: {Description: shop, "))

    assert 0 == run("config apply c.yaml --wait").exit_code


def test_an_apply_fails_if_a_group_that_it_starts_is_blocked(run, tmp_path):
    run("group create DB")
    run("resource create SQL --group DB --type 'Generic Application' CommandLine=/bin/sql")
    (tmp_path / "c.yaml").write_text(STARTING_FILE.replace("WEB: {", "WEB: {FirmDependencies: [DB], "))

    applied = run("config apply c.yaml --wait")

    assert (1, True) == (applied.exit_code, "'WEB' cannot start" in applied.output), applied.output


def test_an_apply_does_not_wait_for_another_group_that_is_failing_over():
    values = [{"kind": "resource", "object": "SITE", "name": "PersistentState", "new": 1}]
    starts = [{"group": "OTHER", "resources": ["APP"]}, {"group": "WEB#1", "resources": ["SITE#1"]}]

    assert ["WEB#1"] == _started_groups({"values": values, "impact": {"starts": starts}})


def test_a_quorum_change_that_is_not_in_effect_is_unfinished_also_in_a_script(run, monkeypatch):
    monkeypatch.setattr("cluster_cli.commands.nodes.quorum.CHANGE_S", 0.1)

    assert run("quorum set disk --path /dev/sdc --erase").exit_code == 8
