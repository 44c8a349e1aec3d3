"""The shims of Pacemaker's commands, connected to the service's socket for agents."""

from __future__ import annotations

import subprocess
from dataclasses import replace

import pytest

from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.resources.node_attributes import ATTRIBUTES_MAX, VALUE_LENGTH_MAX
from clussvc.model.view import PeerView
from clussvc.plugin.sdk.sockets.service_link import DISCONNECTED, connect
from clussvc.resources.types.ocf.crm_shims import install_shims
from clussvc.service.agents.attribute_writer import AttributeWriter
from clussvc.service.agents.server import AgentServer
from clussvc.state.updates import CreateGroup, CreateResource, NodeDown, NodeUp, OnlineGroup, SetNodeAttributes
from tests.cli.fake_access import FakeAccess


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def shell(access, tmp_path):
    """Provide a function that runs a line of an agent on NODE1, and returns its status and output."""
    run = tmp_path / ("longer-than-a-socket-address" * 4)
    server = AgentServer(access, run)
    server.start()
    install_shims(tmp_path)
    own = {"OCF_RESKEY_CRM_meta_on_node": "NODE1", "OCF_RESOURCE_INSTANCE": "db", "PATH": f"{tmp_path}:/usr/bin:/bin"}
    own |= connect(run / "default").environment

    def execute(line, **more):
        done = subprocess.run(line, shell=True, env=own | more, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout.strip()

    yield execute
    server.stop()


def test_a_write_reaches_the_named_node_with_its_lifetime(access, shell):
    text = r"a  \n $(b) * é"
    assert (0, "") == shell(
        f"crm_attribute -N node2 -n site -v '{text}' && crm_attribute -p -N NODE2 -v -5 && "
        "crm_master --lifetime forever --node=NODE2 --update 7 && attrd_updater -p -n lsn -U 1 -N NODE2"
    )
    first, second, _ = access.config().nodes.values()
    assert {"site": text, "master-db": "7"} == second.attributes
    assert {"lsn": "1", "master-db": "-5"} == second.transient_attributes
    assert not first.attributes and not first.transient_attributes
    assert (0, text) == shell("crm_attribute -N NODE2 -n site -Gq")
    assert (0, 'name="lsn" host="NODE2" value="1"') == shell("attrd_updater -QA -n lsn")
    assert (105, "") == shell("attrd_updater -Q -n lsn")
    assert (0, "none") == shell("crm_master -N NODE2 -D && crm_master -N NODE2 -q -d none")


def test_an_unchanged_value_costs_no_entry_and_no_write_causes_an_event(access, shell):
    index, events = access.view().index, access.history(after=0, limit=1000)
    assert (0, "") == shell("crm_master -v 5 && crm_master -v 5 && attrd_updater -D -n absent")
    assert (index + 1, events) == (access.view().index, access.history(after=0, limit=1000))


def test_membership_is_the_clusters(access, shell):
    access.kill("NODE3")
    assert (0, "NODE1 NODE2\nNODE3\n1") == shell("crm_node -p; crm_node -N 3; crm_node -q")
    assert "3 NODE3 lost" in shell("crm_node -l")[1]
    assert '<node name="NODE3" id="3" online="false"' in shell("crm_mon -1X")[1]


def test_nothing_is_active_on_a_node_that_has_not_returned_from_a_power_failure(access, shell, monkeypatch):
    """The log shows the node as up for some seconds more. Galera would wait for ever to join its instance."""
    group, resource = GroupId("g"), ResourceId("r")
    private = {"CommandLine": "/bin/true"}
    for update in (
        CreateGroup(group=group, name="G", on=3),
        CreateResource(resource=resource, name="db", type="Generic Application", group=group, private=private),
        OnlineGroup(group=group),
    ):
        assert access.execute(update) is None
    assert (0, "NODE3") == shell("crm_resource --locate -Q -r db")
    view = access.view()
    never_heard = view.peers | {3: PeerView(silent_ms=None, lease_ms=0)}

    monkeypatch.setattr(access, "view", lambda: replace(view, peers=never_heard))
    assert 'id="db"' in shell("crm_mon -1X")[1], "another node hears it"

    monkeypatch.setattr(access, "view", lambda: replace(view, peers=never_heard, running=frozenset({1, 2})))
    assert 'id="db"' not in shell("crm_mon -1X")[1]
    assert "" == shell("crm_resource --locate -Q -r db")[1]


def test_bad_writes_fail(access, shell):
    assert 105 == shell("crm_master -N NODE9 -v 1")[0]
    assert 2 == shell("attrd_updater -n 'a b' -U 1")[0]
    assert 2 == shell(f"attrd_updater -n a -U {'x' * (VALUE_LENGTH_MAX + 1)}")[0]
    full = {f"a{each}": "1" for each in range(ATTRIBUTES_MAX)}
    assert access.execute(SetNodeAttributes(node=1, values=full, transient=True)) is None
    assert (2, 0) == (shell("attrd_updater -n more -U 1")[0], shell("attrd_updater -n a0 -U 2")[0])


def test_a_termination_needs_no_quorum_and_its_changes_follow_later(access, shell):
    shell("attrd_updater -n pingd -U 1; attrd_updater -n active -U 1")
    access.quorum = False
    assert (102, "") == shell("attrd_updater -Q -n pingd")
    assert (0, "") == shell("attrd_updater -D -n pingd && attrd_updater -n active -U 0", **DISCONNECTED)
    assert (105, "") == shell("attrd_updater -Q -n pingd", **DISCONNECTED)
    access.quorum = True
    assert (105, "") == shell("attrd_updater -Q -n pingd")
    assert {"active": "0"} == access.config().nodes[1].transient_attributes


@pytest.mark.parametrize(("silent", "restarts", "kept"), [(True, 0, "5"), (True, 1, ""), (False, 0, "")])
def test_transient_attributes_return_only_with_a_node_that_was_unreachable(access, shell, silent, restarts, kept):
    shell("crm_master -N NODE2 -v 5")
    node, version = access.config().nodes[2], access.config().voters_version
    same = {"node": node.id, "incarnation": node.incarnation}
    assert access.execute(NodeDown(**same, voters_version=version, because="test", silent=silent)) is None
    assert (105, "") == shell("crm_master -N NODE2 -q")
    assert access.execute(NodeUp(**same, boot=node.boot + restarts, attempt=node.attempt + 1)) is None
    assert kept == shell("crm_master -N NODE2 -q")[1]


def test_dampening_hides_a_brief_change(access, tmp_path):
    clock = [0]
    writer = AttributeWriter(access, tmp_path, lambda: clock[0])
    for second, written, stored in ((0, 1, 1), (1, 0, 1), (2, 1, 1), (7, 0, 1), (11, 0, 1), (12, 0, 0)):
        clock[0] = second * 1_000
        writer.write(1, "pingd", str(written), transient=True, delay_ms=5_000)
        writer.flush()
        assert {"pingd": str(stored)} == access.config().nodes[1].transient_attributes, second
