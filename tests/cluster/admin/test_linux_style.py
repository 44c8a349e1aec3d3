"""The Linux-style commands on real nodes: everyday work, and the status screen in an incident."""

import json
import re
import shlex

import click.testing
import pytest

from cluster_cli.lab.lab import VIP, eventually
from cluster_cli.main import main
from cluster_cli.verbs.errors import ExitCode

pytestmark = pytest.mark.suite("services")


@pytest.fixture
def run(cluster):
    """Return a function that runs a line on NODE1, checks its exit code, and returns all of its output."""
    runner = click.testing.CliRunner(env={"CLUSSVC_SOCKET": str(cluster.lab[1].socket)})

    def run(line, code=ExitCode.SUCCESS):
        result = runner.invoke(main, shlex.split(line), catch_exceptions=False)
        assert code == result.exit_code, f"{line}: {result.output}"
        return result.output

    return run


def status_shows(run, pattern):
    """Wait for a line in the status. No note may repeat what the status shows."""

    def shown():
        lines = run("status").splitlines()
        assert not any(line.startswith("Note:") for line in lines), "\n".join(lines)
        return any(re.match(pattern, line) for line in lines)

    eventually(shown, f"the status shows {pattern}")


def test_everyday_work(cluster, run):
    status_shows(run, rf"WEB +\w+ +Online +NODE1 +{VIP}")

    assert "WEB: NODE1 -> NODE2" in run("group move WEB NODE2 --dry-run")
    assert "add --force" in run("resource delete 'WEB Worker'", ExitCode.NEEDS_FORCE)
    assert re.search("WEB Worker +Online +NODE1", run("resource list --group WEB --all"))

    assert re.search("WEB +Online +NODE2", run("group move WEB NODE2 --wait"))
    assert re.search("WEB +Online +NODE[13]", run("node drain NODE2 --wait"))
    status_shows(run, "  Next: .* cluster node resume NODE2")
    run("node resume NODE2")

    assert "15min -> 90min" in run("resource set 'WEB Server' RestartPeriod=1.5h --dry-run")
    assert "15min\n" == run("resource get 'WEB Server' RestartPeriod")
    run("resource set 'WEB Server' RestartPeriod=1.5h")
    assert "90min\n" == run("resource get 'WEB Server' RestartPeriod")
    (event,) = re.findall(r"(\d+) .*RestartPeriod", run("events list --object 'WEB Server'"))[-1:]
    run(f"config undo {event}")
    assert "15min\n" == run("resource get 'WEB Server' RestartPeriod")
    assert "WEB" in run("availability show WEB --csv")


def test_names_that_look_like_commands_or_options(run):
    assert "begins with a dash" in run("group create -- --force", ExitCode.USAGE)
    run("group create move")
    try:
        assert re.search("move +Offline +NODE3", run("group move move NODE3"))
        assert re.search("move +NODE3 +Offline", run("group move /status"))
    finally:
        run("group delete move")


def test_status_fits_one_screen_with_a_failed_group_a_lost_node_and_no_quorum(cluster, run):
    _, second, third = cluster.lab.nodes
    run("group create BAD FailoverThreshold=0")
    try:
        run("resource create Bad --group BAD --type 'Generic Application' CommandLine=/bin/false RestartThreshold=0")
        run("group start BAD --on NODE1 --no-wait")
        status_shows(run, "BAD +failed +Failed")
        status_shows(run, "  Next: .* cluster group start BAD")
        assert "At risk" not in run("status --check", ExitCode.UNHEALTHY)
    finally:
        run("group stop BAD --wait")
        run("resource delete Bad --force")
        run("group delete BAD")

    third.crash()
    status_shows(run, "NODE3 +failed +Down")
    status_shows(run, "At risk: Without NODE")
    assert "Quorum would be lost" in run("node stop NODE2", ExitCode.NEEDS_FORCE)

    second.crash()
    status_shows(run, "Quorum: NOT HELD")
    assert not json.loads(run("status --output json"))["quorum"]["held"]
    assert "has no quorum" in run("group set WEB Description=x", ExitCode.UNAVAILABLE)
    cluster.reset()
