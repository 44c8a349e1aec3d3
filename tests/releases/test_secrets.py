"""Secrets that 0.2.0 wrote to its event history and service log, and secrets that scripts print, are never shown."""

from __future__ import annotations

import zipfile

import pytest

from clussvc.admin.client import CommandRefused, connect
from cluster_cli.lab.lab import Lab, eventually
from tests.cluster.consistent import ConsistentCluster
from tests.releases.released import LONG_PROFILE, released

SECOND = "9b6ec63"
TALKATIVE = """
def online(resource):
    resource.log_warning(f"trying {resource.Password} and {resource.Licence}")
    raise RuntimeError(f"the server refuses {resource.Password}")

def offline(resource):
    pass

terminate = looks_alive = is_alive = offline
"""


def test_stored_and_printed_secrets_are_redacted(directory, tmp_path):
    script, received = directory / "talkative.py", directory / "hook.json"
    script.write_text(TALKATIVE)
    with Lab(directory=directory / "lab", nodes=1) as lab:
        cluster, node = ConsistentCluster(lab), lab[1]

        def fail_once():
            known = node.log.read_text().count("the server refuses")
            node.cluster("res", "APP", "/online", "/wait:0")
            eventually(lambda: node.log.read_text().count("the server refuses") > known, "the start fails")
            cluster.command("res", "APP", "/offline", "/wait:30")

        node.release = released(SECOND)
        cluster.create(LONG_PROFILE, "majority")
        cluster.command("group", "G", "/create")
        values = (f"ScriptFilepath={script}", "Password=hunter-one", "Licence=hunter-two", "Url=ftp://a:hunter-three@h")
        cluster.command("res", "APP", "/create", "/group:G", "/type:Generic Script", "/priv", *values)
        cluster.command("res", "APP", "/prop", "RestartAction=0")
        fail_once()
        with connect(socket_path=str(node.socket)) as client, pytest.raises(CommandRefused, match="hunter-one"):
            client.change("Resource", "set_private", "APP", [], [], [{"name": "Password", "text": "hunter-guess"}])
        cluster.command("res", "APP", "/priv", "Password=hunter-four", "Licence=hunter-five", "Url=ftp://h")
        assert "hunter-one" in cluster.command("events")

        node.stop_service()
        node.wait_service_exit()
        node.release = None
        node.start_service()
        cluster.wait_all_up()
        cluster.command("/upgrade")
        cluster.command("res", "APP", "/secret:Licence")
        cluster.command("/priv", f"NotifyProgram=tee -a {received}", "NotifyEvents=*")
        written_before = len(node.log.read_text())
        cluster.command("res", "APP", "/priv", "Password=hunter-six")
        fail_once()
        eventually(lambda: received.exists() and "the server refuses" in received.read_text(), "the hook is called")

        cluster.command("log", f"/support:{tmp_path}/all.zip")
        with zipfile.ZipFile(tmp_path / "all.zip") as archive:
            shown = [archive.read(name).decode() for name in archive.namelist()]
        shown += [received.read_text(), node.log.read_text()[written_before:], str(cluster.query("events", on=node))]
        for args in ("events", "log", "explain /refusals", "explain APP /changes", "explain G /last"):
            shown.append(cluster.command(*args.split()))
    lines = "\n".join(shown).splitlines()
    assert [line for line in lines if "hunter" in line] == []
    assert any("trying *** and ***" in line for line in lines)
