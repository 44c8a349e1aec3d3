"""The life of one cluster under ansible-core. Each test builds on the previous one. Run script/test-ansible."""

from __future__ import annotations

import re
import tempfile
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY
from tests.ansible.control_machine import ControlMachine

SITE = Path(__file__).with_name("site.yml")
UPGRADE = "clussvc.cluster.upgrade"
THREE = {"NODE1", "NODE2", "NODE3"}
PASSWORD = "first-s3cret"


@pytest.fixture(scope="module")
def control():
    with tempfile.TemporaryDirectory(prefix="clussvc-ansible.") as directory:
        control = ControlMachine(Path(directory))
        control.environment["MAIL_PASSWORD"] = PASSWORD
        control.install_collection()
        control.write_inventory(3, "1.0")
        control.lab("up", "--nodes", "4")
        try:
            yield control
        finally:
            control.lab("down")


def is_node(control, node):
    return (control.directory / f"lab/n{node[-1]}/node.toml").exists()


def states(control):
    return {each["name"]: each["state"] for each in control.cluster("NODE2", "node")}


def running_releases(control):
    return {each["runs"] for each in control.cluster("NODE2", "/update")["nodes"]}


def test_every_module_is_documented(control):
    names = {f"clussvc.cluster.{path.stem}" for path in (REPOSITORY / "packaging/ansible/plugins/modules").glob("*.py")}
    output = control.succeed("doc", "--json", *names).output

    assert names == set(re.findall(r'^    "(clussvc\.cluster\.\w+)": \{', output, re.MULTILINE))


def test_check_mode_forms_no_cluster(control):
    run = control.succeed("playbook", SITE, "--check", "--diff")

    assert THREE == run.changed
    assert not any(is_node(control, node) for node in THREE)


def test_cluster_is_formed_without_logging_secrets(control):
    run = control.succeed("playbook", SITE, "--diff", "-vvvv")

    assert dict.fromkeys(THREE, "Up") == states(control)
    assert "Online" == control.cluster("NODE2", "group", "WEB")[0]["state"]
    assert "Zürich $HOME 😀" == control.cluster("NODE2", "/status")["description"]
    assert "NotifyMailPassword" in run.output
    assert PASSWORD not in run.output and "clj1-" not in run.output


def test_second_run_reports_no_change(control):
    assert set() == control.succeed("playbook", SITE).changed


def test_check_mode_shows_the_difference_and_changes_nothing(control):
    before = control.cluster("NODE1", "config", "export")
    control.environment["MAIL_PASSWORD"] = "second-s3cret"
    run = control.succeed("playbook", SITE, "--check", "--diff", "-vvv", "-l", "NODE1", "-e", "threshold=7 owner=NODE3")
    control.environment["MAIL_PASSWORD"] = PASSWORD

    assert "+group WEB: FailoverThreshold = 7" in run.output and '+    "node": "NODE3"' in run.output
    assert 'NotifyMailPassword = "***"' in run.output and "s3cret" not in run.output
    assert before == control.cluster("NODE1", "config", "export")
    assert "NODE1" == control.cluster("NODE1", "group", "WEB")[0]["node"]


def test_modules(control):
    control.succeed("playbook", SITE.with_name("modules.yml"))


def test_rolling_upgrade(control):
    control.write_inventory(3, "1.1")
    control.lab("on", "NODE1", "cluster node pause NODE3")
    refused = control.ansible("playbook", UPGRADE)
    assert refused.status and "NODE3 is paused" in refused.output
    control.lab("on", "NODE1", "cluster node resume NODE3")
    assert THREE == control.succeed("playbook", UPGRADE, "--check").changed
    assert {"1.0"} == running_releases(control)

    assert THREE == control.succeed("playbook", UPGRADE).changed

    assert {"1.1"} == running_releases(control)
    assert dict.fromkeys(THREE, "Up") == states(control)
    (group,) = control.cluster("NODE1", "group", "WEB")
    assert ("Online", "NODE2") == (group["state"], group["node"])
    assert set() == control.succeed("playbook", UPGRADE).changed


def test_node_is_added_while_the_first_host_is_unreachable(control):
    control.write_inventory(4, "1.1")
    (control.directory / "unreachable-NODE1").touch()

    control.succeed("playbook", SITE, "--limit", "NODE4", "-e", "owner=NODE2")

    (control.directory / "unreachable-NODE1").unlink()
    assert dict.fromkeys([*THREE, "NODE4"], "Up") == states(control)


def test_reinstalled_first_host_forms_no_second_cluster(control):
    control.lab("on", "NODE1", "systemctl disable --now clussvc && rm -r /etc/clussvc /var/lib/clussvc")
    others = [control.directory / f"unreachable-NODE{number}" for number in (2, 3, 4)]
    for each in others:
        each.touch()
    alone = control.ansible("playbook", SITE)
    for each in others:
        each.unlink()
    limited = control.ansible("playbook", SITE, "--limit", "NODE1")

    assert alone.status and "NODE2 could not be checked" in alone.output
    assert limited.status and "cluster node evict NODE1" in limited.output
    assert not is_node(control, "NODE1")


def test_downgrade_needs_force_and_no_node_restarts_while_another_is_down(control):
    control.write_inventory(4, "1.0")

    refused = control.ansible("playbook", UPGRADE, "--limit", "NODE3")
    forced = control.ansible("playbook", UPGRADE, "--limit", "NODE3", "-e", "clussvc_force=true")

    assert refused.status and "would downgrade" in refused.output
    assert forced.status and "while NODE1 is down" in forced.output
