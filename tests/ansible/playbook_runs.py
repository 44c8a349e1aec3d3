"""The life of one cluster under ansible-core. Each test builds on the previous one. Run script/test-ansible."""

from __future__ import annotations

import contextlib
import hashlib
import re
import tempfile
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.ansible.control_machine import RELEASE_DIRECTORY, ControlMachine
from tests.releases.released import PREVIOUS, RELEASES, released

SITE = Path(__file__).with_name("site.yml")
UPGRADE = "clussvc.cluster.upgrade"
THREE = {"NODE1", "NODE2", "NODE3"}
COMMAND = "CommandLine='/usr/bin/sleep 100000'"
PASSWORD = "first-s3cret"


@contextlib.contextmanager
def control_machine(nodes):
    with tempfile.TemporaryDirectory(prefix="clussvc-ansible.") as directory:
        control = ControlMachine(Path(directory))
        control.environment["MAIL_PASSWORD"] = PASSWORD
        control.install_collection()
        control.write_inventory(3, "1.0")
        control.lab("up", "--nodes", str(nodes))
        try:
            yield control
        finally:
            control.lab("down")


@pytest.fixture(scope="module")
def control():
    with control_machine(4) as control:
        yield control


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


def test_package_is_installed_from_a_repository(control):
    package = control.package("1.2")
    content = package.read_bytes()
    (control.directory / "Packages").write_text(
        f"Package: clussvc\nVersion: 1.2\nArchitecture: all\nFilename: ./{package.name}\nSize: {len(content)}\n"
        f"SHA256: {hashlib.sha256(content).hexdigest()}\n"
    )
    control.directory.chmod(0o755)  # apt reads the repository as an unprivileged user.
    source = f"deb [trusted=yes] file:{control.directory} ./"
    control.lab("on", "NODE3", f"rm -f /etc/apt/sources.list.d/* && echo '{source}' >/etc/apt/sources.list")

    control.succeed("playbook", SITE, "-l", "NODE3", "-e", "clussvc_package_file= clussvc_package_state=latest owner=")

    assert "clussvc\t1.2\n" == control.lab("on", "NODE3", "dpkg-query --show clussvc")


def form_old_cluster(control, release):
    package = control.package(release.version, released(release.commit))
    for node in sorted(THREE):
        control.lab("on", node, "dpkg", "--install", str(package))
        setup = "OLD /create /quorum:majority /profile:wan"
        if node != "NODE1":
            setup = f"/join:{control.cluster('NODE1', f'/addnodes:{node}')[0]['token']}"
        # Ansible's commands get no PYTHONPATH, so only these and the services run the old release.
        old = f"PYTHONPATH=/{RELEASE_DIRECTORY} cluster {setup} /ipaddr:10.77.0.1{node[-1]}"
        control.lab("on", node, f"{old} && systemctl enable --now clussvc")
        eventually(lambda node=node: node in control.cluster("NODE1", "/quorum")["voters"], "a vote", timeout_s=90)
        eventually(lambda: control.cluster("NODE1", "/status")["holds_quorum"], "quorum", timeout_s=90)
    control.lab("on", "NODE1", "cluster group WEB /create")
    control.lab("on", "NODE1", "cluster res APP /create /group:WEB /type:'Generic Application' /priv " + COMMAND)
    control.lab("on", "NODE1", "cluster group WEB /online /wait:60")


def test_previous_release_is_upgraded():
    """This test has its own lab, which starts with the code of the previous release."""
    with control_machine(3) as control:
        form_old_cluster(control, PREVIOUS)
        raise_level = ("playbook", SITE.with_name("level.yml"))

        assert THREE == control.succeed("playbook", UPGRADE).changed

        assert {"1.0"} == running_releases(control)
        assert "Online" == control.cluster("NODE1", "group", "WEB")[0]["state"]
        assert "Set force" in control.ansible(*raise_level).output
        assert PREVIOUS.level == control.cluster("NODE1", "/version")["level"]
        assert control.succeed(*raise_level, "-e", "force=true").changed
        assert PREVIOUS.level < control.cluster("NODE1", "/version")["level"]


def test_a_cluster_below_level_4_is_refused_and_upgraded_offline():
    release = RELEASES[3]
    with control_machine(3) as control:
        form_old_cluster(control, release)

        refused = control.ansible("playbook", UPGRADE)

        assert refused.status and "offline_upgrade" in refused.output
        assert set() == refused.changed

        control.succeed("playbook", "clussvc.cluster.offline_upgrade")

        assert {"1.0"} == running_releases(control)
        eventually(lambda: control.cluster("NODE1", "group", "WEB")[0]["state"] == "Online", "WEB", timeout_s=90)
