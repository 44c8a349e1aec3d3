"""Configuration checks on real nodes: a script's checker, a failed reload, and warnings."""

import pytest

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import eventually

SCRIPT = """
from pathlib import Path

def check_config(values, trial):
    file = trial.write("server.conf", values["Mode"])
    done = trial.run(["sh", "-c", 'if grep typo "$0"; then exit 1; fi', str(file)])
    return [f"unknown mode {done.output}"] if done.status else []

def use(resource):
    Path(resource.ScriptFilepath).with_name(resource.node_name).write_text(resource.Mode)
    if resource.Mode == "bad":
        raise RuntimeError("the server refuses this mode")
    if resource.Mode == "slow":
        resource.raise_warning("speed", "the server is slow")
    else:
        resource.clear_warning("speed")

online = use

def reload(resource, changed):
    use(resource)

def is_alive(resource):
    return True

looks_alive = is_alive
"""


@pytest.fixture
def server(cluster, tmp_path):
    """The resource SRV, online on NODE2 in its own group. It writes its mode to a file named after its node."""
    (tmp_path / "server.py").write_text(SCRIPT)
    cluster.command("group", "CHECKED", "/create")
    made = ("/group:CHECKED", "/type:Generic Script", "/priv", f"ScriptFilepath={tmp_path}/server.py", "Mode=good")
    cluster.command("res", "SRV", "/create", *made)
    cluster.command("group", "CHECKED", "/on:NODE2", "/wait:60")
    yield tmp_path
    cluster.command("group", "CHECKED", "/off", "/wait:60")
    for each in cluster.query("res", on=cluster.lab[1]):
        if each["group"] == "CHECKED":
            cluster.command("res", each["name"], "/delete")
    cluster.command("group", "CHECKED", "/delete")


def run(cluster, *words):
    return run_cli(cluster.lab[1].socket, words)


def test_the_checker_on_the_owner_refuses_the_command(cluster, server):
    refused = run(cluster, "res", "SRV", "/priv", "Mode=typo")
    assert (refused.returncode, "unknown mode typo" in refused.stderr) == (87, True)
    (server / "file.yaml").write_text(cluster.command("/export").replace("Mode: good", "Mode: typo"))
    assert "unknown mode typo" in run(cluster, f"/apply:{server}/file.yaml", "/yes").stderr
    assert "typo" not in cluster.command("res", "SRV", "/priv")


def test_validate_runs_the_checker_on_stored_values(cluster, server):
    (server / "server.py").write_text(SCRIPT.replace("grep typo", "grep good"))
    completed = run(cluster, "validate", "CHECKED")
    assert completed.returncode
    assert "unknown mode good" in completed.stdout


def test_a_failed_reload_keeps_the_last_good_values_through_a_move(cluster, server):
    cluster.command("res", "SRV", "/priv", "Mode=bad")
    eventually(
        lambda: "could not reload Mode on NODE2" in run(cluster, "res", "SRV").stderr, "status shows the failed reload"
    )
    eventually(lambda: (server / "NODE2").read_text() == "good", "the old value is written again")
    eventually(
        lambda: "the server refuses this mode" in cluster.command("events", "/object:SRV"),
        "the failure is recorded as an event",
    )
    completed = run(cluster, "validate", "CHECKED")
    assert completed.returncode
    assert "could not reload Mode" in completed.stdout

    cluster.command("group", "CHECKED", "/moveto:NODE3", "/wait:60")
    assert (server / "NODE3").read_text() == "good"

    cluster.command("res", "SRV", "/priv", "Mode=slow")
    eventually(lambda: "the server is slow" in run(cluster, "res", "SRV").stderr, "status shows the warning")
    assert "could not reload" not in run(cluster, "res", "SRV").stderr
    assert "the server is slow" in cluster.command("validate", "CHECKED")
    assert "the server is slow" in run(cluster, "group").stderr
    assert "the server is slow" in cluster.command("explain", "CHECKED")
    assert "SRV has a warning on" in cluster.command("explain")
    cluster.command("res", "SRV", "/priv", "Mode=good")
    eventually(lambda: "the server is slow" not in run(cluster, "res", "SRV").stderr, "the warning is cleared")


@pytest.mark.parametrize("command", ["/no/such/program", "sh -c 'sleep 0.2; exit 2'"])
def test_a_new_resource_that_cannot_start_leaves_its_running_group_alone(cluster, server, command):
    made = ("/group:CHECKED", "/type:Generic Application", "/priv", f"CommandLine={command}")
    cluster.command("res", "NEW", "/create", *made)
    epoch = cluster.query("group", "CHECKED", on=cluster.lab[1])[0]["epoch"]
    run(cluster, "res", "NEW", "/online")
    eventually(
        lambda: "its failure causes no failover" in run(cluster, "res", "NEW").stderr, "only the new resource fails"
    )
    assert cluster.query("group", "CHECKED", on=cluster.lab[1])[0]["epoch"] == epoch
    assert cluster.resource_states(on=cluster.lab[1])["SRV"] == "Online"
