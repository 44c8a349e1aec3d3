"""Hooks and one-off commands on real nodes, each of which has its own release directory."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE

PASSWORD = "correct-horse-battery"
FETCH = 'mkdir -p "$CLUSSVC_DIRECTORY" && ln -sf /bin/sleep "$CLUSSVC_DIRECTORY/serve" && echo fetched'
SLOW = "touch $SHARED/began; until test -e $SHARED/go; do sleep 0.1; done; echo once >>$SHARED/count"


@pytest.fixture(scope="module")
def formed(directory):
    directory.chmod(0o755)
    (directory / "exchange").mkdir()
    (directory / "exchange").chmod(0o777)
    with Lab(directory=directory) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        for number in (1, 2, 3):
            lab[number].run("install", "-d", "-o", "nobody", "/run/shop")
        yield cluster


def document(directory, release, migration="cat /run/shop.conf; echo $PASSWORD"):
    worker = {"CommandLine": "./serve 1000", "CurrentDirectory": f"/run/shop/{release}", "User": "nobody"}
    web = worker | {
        "CommandLine": "./serve 2000",
        "Environment": {"SHARED": str(directory / "exchange")},
        "SecretEnvironment": {"PASSWORD": PASSWORD},
        "ConfigFiles": {"/run/shop.conf": {"content": f"settings of {release}\n"}},
        "PrepareCommand": ["sh", "-c", FETCH],
        "ReleaseCommand": ["sh", "-c", migration],
    }
    programs = {"web": web, "worker": worker}
    resources = {name: {"Type": "Generic Application", "Parameters": values} for name, values in programs.items()}
    path = directory / "shop.yaml"
    path.write_text(json.dumps({"groups": {"SHOP": {"MinHealthyTime": 0, "Resources": resources}}}))
    return str(path)


def output(done, exit_code=0):
    assert done.returncode == exit_code, done.stdout + done.stderr
    assert PASSWORD not in done.stdout + done.stderr
    return done.stdout + done.stderr


def test_releases_are_prepared_migrated_and_run(formed, directory):
    node = formed.lab[1]
    assert "run ReleaseCommand" in output(node.cluster("deploy", document(directory, 1), "--dry-run"))
    assert not node.run("ls", "/run/shop").stdout
    output(node.cluster("deploy", document(directory, 1)))
    log = output(node.cluster("logs", "SHOP"))
    assert (log.count("fetched"), log.count("settings of 1")) == (3, 1)

    failing = document(directory, 2, "cat /run/shop.conf; echo $PASSWORD; exit 3")
    assert "status 3. Output: settings of 2" in output(node.cluster("deploy", failing), 1)
    done = node.cluster("resource", "run", "web", "--", "sh", "-c", "id -un; pwd; cat /run/shop.conf >&2; exit 42")
    assert (done.returncode, done.stdout) == (42, "nobody\n/run/shop/1\n"), done.stderr
    assert "settings of 1" in done.stderr
    assert "NODE2" in output(node.cluster("res", "web", "/run:printenv CLUSSVC_NODE", "/node:NODE2"))
    assert "/bin --help" in output(node.cluster("resource", "run", "web", "--", "/bin/echo", "/bin", "--help"))


def test_a_node_that_lacks_the_release_is_prepared(formed, directory):
    node, late = formed.lab[1], formed.lab[3]
    late.stop_service()
    formed.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=node)
    assert "Not prepared now: NODE3" in output(node.cluster("deploy", document(directory, 3)))
    late.start_service()
    eventually(lambda: late.run("ls", "/run/shop/3").stdout, "the standby is prepared")

    output(node.cluster("group", "stop", "SHOP"))
    for number in (1, 2, 3):
        formed.lab[number].run("rm", "-r", "/run/shop/3")
    output(node.cluster("resource", "start", "worker", "--timeout", "60"))
    output(node.cluster("group", "start", "SHOP"))


def test_a_group_that_was_not_deployed_is_prepared_at_its_start(formed):
    node = formed.lab[1]
    values = ("CommandLine=./serve 3000", "CurrentDirectory=/run/shop/plain", f"PrepareCommand=sh -c '{FETCH}'")
    output(node.cluster("group", "create", "PLAIN"))
    output(node.cluster("resource", "create", "plain", "--group", "PLAIN", "--type", "Generic Application", *values))
    output(node.cluster("group", "start", "PLAIN", "--timeout", "60"))


@pytest.mark.parametrize("crashes", [False, True], ids=["service", "machine"])
def test_a_release_step_survives_its_service_but_not_its_machine(formed, directory, crashes):
    shared = directory / "exchange"
    for path in shared.iterdir():
        path.unlink()
    node, owner = formed.lab[2], formed.lab[1]
    formed.wait_all_up()
    output(node.cluster("deploy", document(directory, 4)))
    output(node.cluster("group", "move", "SHOP", "NODE1"))
    with ThreadPoolExecutor() as pool:
        deployment = pool.submit(node.cluster, "deploy", document(directory, 5, SLOW), timeout_s=120)
        eventually((shared / "began").exists, "the release step runs")
        if crashes:
            owner.crash()
            owner.boot()
        else:
            owner.kill_service()
            owner.wait_service_exit()
        owner.start_service()
        (shared / "go").touch()
        text = output(deployment.result(), 8 if crashes else 0)

    assert ("is unknown" in text) == crashes
    assert [path.read_text() for path in shared.glob("count")] == ([] if crashes else ["once\n"])
