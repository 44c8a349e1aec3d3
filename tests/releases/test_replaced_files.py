"""A running service keeps working when its files are replaced by those of another release, as pip does."""

import pytest

from clussvc import __version__
from cluster_cli.lab.lab import REPOSITORY, VIP, Lab, Node, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.releases.released import PREVIOUS, released
from tests.releases.test_running_operations import lines_of, start_application, write_program


@pytest.mark.parametrize("direction", ["upgrade", "downgrade"])
def test_services_keep_working_after_a_patch_run_has_replaced_their_files(directory, monkeypatch, direction):
    """Lab nodes have no systemd, so the run cannot restart their services."""
    releases = [(PREVIOUS.version, released(PREVIOUS.commit)), (__version__, REPOSITORY)]
    (version, before), (_, after) = releases if direction == "upgrade" else reversed(releases)
    monkeypatch.setattr(Node, "starter", None)  # A preloaded service would already have some of the late modules.
    with Lab(directory=directory / direction) as lab:
        for node in lab.nodes:
            node.release = lab.directory / f"site-{node.name}"
            node.release.symlink_to(released(PREVIOUS.commit))
        cluster = ConsistentCluster(lab)
        cluster.form("vm")  # By the earlier release, so that both support its functional level.
        for node in lab.nodes if direction == "downgrade" else ():
            node.stop_service()
            node.release.unlink()
            node.release.symlink_to(before)
            node.start_service()
            cluster.wait_all_up()
        program = start_application(cluster, [node.name for node in lab.nodes])
        cluster.command("group", "WEB", "/prop", "MinHealthyTime=1")
        (lab.directory / "continue").touch()
        update = write_program(cluster, "update", f"#!/bin/sh\nln -sfn {after} {{directory}}/site-$CLUSSVC_NODE\n")
        patch = ("patch", "--command", str(update), "--reboot", "never")
        first = lab.named(cluster.coordinator(lab[1]))
        others = [node for node in lab.nodes if node is not first]

        def succeed(node, *words):
            result = node.cluster(*words, timeout_s=180)
            assert result.returncode == 0, result.stdout + result.stderr

        succeed(first, *patch)
        assert {node.release.readlink() for node in lab.nodes} == {after}
        succeed(first, "deploy", "set", "App", f"CommandLine={program} v2")
        address = ("/type:IP Address", "/priv", f"Address={VIP}", "SubnetMask=255.255.255.0")
        cluster.command("group", "LATE", "/create")
        cluster.command("res", "Late Address", "/create", "/group:LATE", *address)
        cluster.command("group", "LATE", f"/online:{first.name}", "/wait:60")

        # The next coordinator has never run an operation.
        first.crash()
        eventually(lambda: cluster.coordinator(others[0]) in (node.name for node in others), "another coordinates")
        cluster.repair()
        cluster.command("group", "WEB", "/online", "/wait:60")
        succeed(others[0], "deploy", "set", "App", f"CommandLine={program} v3")
        succeed(others[0], *patch)
        for words in (["status"], ["deploy", "history", "WEB"], ["logs", "WEB"], ["config", "export"]):
            succeed(others[1], *words)

        assert {line.split()[1] for line in lines_of(cluster, "starts")[-3:]} == {"v3"}
        assert set(cluster.resource_states(on=others[0]).values()) == {"Online"}
        assert all(cluster.query("/version", on=node)["version"].startswith(version) for node in others)
