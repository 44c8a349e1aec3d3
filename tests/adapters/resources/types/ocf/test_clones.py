"""OCF clones: the clone variables of agents, their view of peers, and when they may be promoted."""

from __future__ import annotations

import contextlib
import os
import re
import socketserver
import subprocess
import threading
from dataclasses import replace

import msgspec
import pytest

from clussvc.model.monitor_messages import (
    BringOnline,
    OpenResource,
    ReplicaStatusReported,
    SyncSetAnswered,
    SyncSetRequested,
)
from clussvc.model.resources.switchover import PrimaryView
from clussvc.plugin.sdk.sockets.service_client import NOT_FOUND, SOCKET_NAME
from clussvc.plugin.sdk.validation import call_check
from clussvc.resources.types.ocf import clones, crm_shims
from clussvc.resources.types.ocf.program import find_agent
from tests.adapters.resources.conftest import spec
from tests.adapters.resources.types.ocf import test_ocf_agent
from tests.adapters.resources.types.ocf.test_ocf_agent import TYPE, metadata, needs_agents
from tests.adapters.resources.types.test_leadership import FAILED, LEAD, ONLINE, as_copy

agent, driven = test_ocf_agent.agent, test_ocf_agent.driven

PROMOTABLE = metadata(actions='<action name="promote" timeout="5s"/><action name="demote" timeout="5s"/>')
MONITOR = """[ -e "$OCF_RESKEY_state" ] || exit 7
    [ -s "$OCF_RESKEY_state.score" ] && crm_master -v "$(cat "$OCF_RESKEY_state.score")"
    [ -s "$OCF_RESKEY_state" ] && exit 8; exit 0 ;;
promote) echo promoted >"$OCF_RESKEY_state" """


def answer(driver, *nodes):
    told = driver.wait(SyncSetRequested)
    driver.send(SyncSetAnswered(resource=LEAD.resource, ticket=told.ticket, term=1, nodes=nodes))
    return told


def serve_forced_view(directory):
    """Answer as a service does after a forced promotion. Return the function that stops it."""
    view = PrimaryView(attribute="a", term=1, obstacle="", planned=False, awaited=False, forced=True)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            is_for_primary = self.rfile.read().startswith(f"switchover\0{LEAD.resource}\0".encode())
            self.wfile.write(b"\0" + msgspec.json.encode(view) if is_for_primary else bytes([NOT_FOUND]))

    with contextlib.chdir(directory):
        server = socketserver.UnixStreamServer(SOCKET_NAME, Handler)
    threading.Thread(target=server.serve_forever, args=(0.02,)).start()
    return lambda: (server.shutdown(), server.server_close())


def start_leader(driver):
    driver.send(OpenResource(spec=replace(LEAD, node_name="NODE1")))
    driver.send(BringOnline(resource=LEAD.resource, epoch=1))


@pytest.mark.parametrize(("score", "words"), [("-INFINITY", "score -INFINITY"), ("", "no promotion score")])
def test_a_replica_with_a_negative_or_missing_score_is_not_promoted(agent, driven, tmp_path, score, words):
    (tmp_path / "state.score").write_text(score)
    assert ONLINE is driven.online(as_copy(spec("copy#1", "OCF Agent", **agent(PROMOTABLE, monitor=MONITOR)))).state

    start_leader(driven)

    report = driven.wait_state(LEAD, ONLINE, FAILED)
    assert FAILED is report.state and "" == (tmp_path / "state").read_text()
    assert words in report.detail and re.search("resource promote .+ NODE1", report.detail)


@pytest.mark.parametrize("forced", [False, True])
def test_the_score_is_read_again_before_a_promotion_unless_that_is_forced(agent, driven, tmp_path, forced, request):
    (tmp_path / "state.score").write_text("-5")
    copy = as_copy(spec("copy#1", "OCF Agent", **agent(PROMOTABLE, monitor=MONITOR)))
    driven.send(OpenResource(spec=replace(copy, looks_alive_interval_ms=60_000, is_alive_interval_ms=60_000)))
    driven.send(BringOnline(resource=copy.resource, epoch=1))
    assert [-5] == [each.fitness for each in driven.wait(ReplicaStatusReported).standings]
    driven.wait_state(copy, ONLINE)

    if forced:
        request.addfinalizer(serve_forced_view(tmp_path))
    start_leader(driven)
    if forced:
        answer(driven, "NODE1")
        assert () == answer(driven).nodes
    else:
        (tmp_path / "state.score").write_text("0")
        answer(driven)

    assert ONLINE is driven.wait_state(LEAD, ONLINE, FAILED).state
    assert "promoted\n" == (tmp_path / "state").read_text()


def test_an_agent_gets_its_instance_name_and_clone_variables(agent, driven, tmp_path):
    values = agent(start='env >"$OCF_RESKEY_state"')

    def environment(name, private, **more):
        state = tmp_path / name
        made = replace(spec(name, "OCF Agent", **{**values, "state": str(state)}, **private), **more)
        assert ONLINE is driven.online(made).state
        return dict(line.partition("=")[::2] for line in state.read_text().splitlines())

    old = environment("id-of-0.2.0", {})
    assert "id-of-0-2-0" == old["OCF_RESOURCE_INSTANCE"] and "OCF_RESKEY_CRM_meta_clone_max" not in old
    clone = environment("id#2", {"ResourceInstance": "web.fs"}, instance=2, instances=3)
    assert "web.fs" == clone["OCF_RESOURCE_INSTANCE"] and "OCF_RESKEY_ResourceInstance" not in clone
    assert ("1", "3") == (clone["OCF_RESKEY_CRM_meta_clone"], clone["OCF_RESKEY_CRM_meta_clone_max"])
    assert "OCF_RESKEY_CRM_meta_master_max" not in clone
    assert "ResourceInstance is '../x y'" in call_check(TYPE, {**values, "ResourceInstance": "../x y"})[0]


def test_a_parameter_named_instance_reaches_the_agent(agent, driven, tmp_path):
    """The db2 agent has such a parameter."""
    told = metadata(parameters='<parameter name="instance"><content type="string"/></parameter>')
    values = agent(told, start='echo $OCF_RESKEY_instance >"$OCF_RESKEY_state"')
    assert ONLINE is driven.online(spec("db", "OCF Agent", **values, instance="db2inst1")).state
    assert "db2inst1\n" == (tmp_path / "state").read_text()


@pytest.fixture
def modprobe(tmp_path, monkeypatch):
    """Provide a dummy modprobe, which the Filesystem agent requires and containers lack."""
    (tmp_path / "modprobe").symlink_to("/bin/true")
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{tmp_path}")


@needs_agents
def test_filesystem_refuses_ext4_in_a_parallel_group(modprobe, driver, tmp_path):
    values = {"Agent": "Filesystem", "device": str(tmp_path / "none"), "directory": str(tmp_path), "fstype": "ext4"}
    report = driver.online(replace(spec("fs#1", "OCF Agent", **values), instance=1, instances=3))
    assert FAILED is report.state and "NOT cluster-aware" in report.detail, report.detail


def test_crm_shims_without_a_service_do_not_answer_for_other_nodes(tmp_path):
    crm_shims.install_shims(tmp_path)
    own = {"OCF_RESKEY_CRM_meta_on_node": "NODE1", "OCF_RESOURCE_INSTANCE": "db", "PATH": f"{tmp_path}:/usr/bin:/bin"}
    environment = own | {"OCF_RESKEY_CRM_meta_clone_max": "3"}

    def ask(line):
        done = subprocess.run(line, shell=True, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout.strip()

    assert (0, "") == ask("crm_master -N node1 -v 5 && crm_attribute --node=$(uname -n) -n lsn -v 77")
    for line in (
        *("crm_attribute -N NODE2 -n lsn -G", "crm_master -N NODE2 -v -1000", "crm_master -D --node NODE2"),
        *("crm_attribute -NNODE2 -p -v 1", "crm_attribute -U NODE2 -n lsn -v 1", "attrd_updater -Q -A -n lsn"),
        *("attrd_updater --node=NODE2 -n lsn -U 1", "crm_node -l", "crm_node -p", "crm_node -N 2"),
        *("crm_resource -W -r db", "crm_resource -r other -g lsn", "crm_resource --meta -p notify -v false"),
    ):
        assert (1, "") == ask(line), line
        assert line == crm_shims.take_unanswered(tmp_path)
    assert (5, (0, "77")) == (clones.score(tmp_path, "db"), ask("crm_attribute -n lsn -G -q"))
    assert (0, "3") == ask("crm_resource --resource db --meta --get-parameter clone-max")


def test_mariadb_is_ranked_by_its_gtid_position(tmp_path):
    crm_shims.install_shims(tmp_path)
    assert 0 == clones.gtid_score(tmp_path, "db")
    (tmp_path / "attributes" / "db-gtid").write_text("0-1-100,7-2-11\n")
    assert 111 == clones.gtid_score(tmp_path, "db")


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ("notify", "write each as name=value"),
        ("notify=maybe", "use true or false"),
        ("promoted-max=0", "use a number from 1"),
        ("promotable=true", "cannot be promoted"),
    ],
)
def test_bad_meta_attributes_are_refused(agent, given, problem):
    assert problem in call_check(TYPE, {**agent(), "MetaAttributes": (given,)})[0]


def test_an_adopted_primary_is_neither_started_nor_promoted(agent, driven, tmp_path):
    (tmp_path / "state").write_text("by Pacemaker")
    values = agent(PROMOTABLE, monitor=MONITOR, start="exit 1")
    assert ONLINE is driven.online(as_copy(spec("copy#1", "OCF Agent", **values, AdoptRunning=1))).state

    start_leader(driven)
    answer(driven)

    assert ONLINE is driven.wait_state(LEAD, ONLINE, FAILED).state
    assert "by Pacemaker" == (tmp_path / "state").read_text()


@pytest.mark.parametrize("name", ["redis", "heartbeat/mariadb", "mysql", "ocf:linbit:drbd", "pgsqlms", "conntrackd"])
def test_needed_notifications_cannot_be_disabled_even_where_the_agent_is_missing(name, monkeypatch, tmp_path):
    monkeypatch.setenv("OCF_ROOT", str(tmp_path))

    def problems(*meta):
        return "".join(call_check(TYPE, {"Agent": name, "MetaAttributes": meta}))

    assert "set notify=true" in problems("notify=false")
    assert "set notify=true" in problems("notify=true", "notify=Off")
    assert "" == problems() == problems("notify=true") == problems("notify=false", "promotable=false")


@pytest.mark.parametrize(
    ("instances", "remedy"), [(0, "a parallel group, without a Leadership"), (3, "raise promoted-max to 3")]
)
def test_an_instance_limit_is_named_only_if_it_is_exceeded(agent, driven, instances, remedy):
    resource = spec("db", "OCF Agent", **agent(PROMOTABLE), MetaAttributes=("promoted-max=2",))
    assert remedy in driven.online(replace(resource, instances=instances)).detail


@pytest.mark.parametrize(
    ("name", "nic", "is_clone"),
    [("IPaddr2", "lo", False), ("IPaddr", "lo:0", False), ("IPaddr2", "eth0", True), ("Other", "lo", True)],
)
def test_an_address_on_the_loopback_interface_is_not_a_clone(agent, driven, tmp_path, name, nic, is_clone):
    declared = metadata(parameters='<parameter name="nic"><content type="string"/></parameter>')
    values = agent(declared, start='env >"$OCF_RESKEY_state"')
    original = find_agent(values["Agent"])
    renamed = replace(original, type=name)
    original.path.rename(renamed.path)
    resource = spec("ip#2", "OCF Agent", **{**values, "Agent": str(renamed)}, nic=nic)

    assert ONLINE is driven.online(replace(resource, instance=2, instances=3)).state
    assert is_clone == ("CRM_meta_clone_max=3" in (tmp_path / "state").read_text())
