"""A change without its request id acts on nothing, whatever the method."""

from __future__ import annotations

import itertools
import uuid

import pytest

from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.server import AdminServer
from clussvc.api.requests import QueryType
from clussvc.api.support.signatures import argument_types
from clussvc.model.errors import ClusterError
from clussvc.resources.manifests import PACKAGES
from clussvc.state.updates import Rename
from clussvc.system.codec import from_plain
from tests.cli.fake_access import FakeAccess

GROUP = "PAYROLL-DB"
NODE = "frankfurt2"
FIRST_ARGUMENTS = {
    "Node": NODE,
    "SelfFence": "watchdog",
    "Upkeep.revoke": "alexandra",
    "Group.create": "NEW-GROUP",
    "Cluster.set_address": "10.0.0.99/24",
}


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def client(access, tmp_path):
    with AdminServer(access, tmp_path / "s"), connect(socket_path=str(tmp_path / "s")) as client:
        assert access.execute(Rename(kind="node", id="2", name=NODE)) is None
        client.change("Group", "create", GROUP)
        client.call("Cluster", "make_admin_certificate", "alexandra", "operator")
        yield client


def fits(hint, value):
    try:
        from_plain(hint, value)
    except ClusterError:
        return False
    return True


def calls_without_id(declared):
    """Yield well-typed arguments of each length, in which those that may be None all are, or none is."""
    hints = [argument_types(declared)[name] for name in declared.parameters]
    first = FIRST_ARGUMENTS.get(declared.name) or FIRST_ARGUMENTS.get(declared.object, GROUP)
    counts = range(len(hints) - len(declared.defaults), len(hints) + 1)
    for count, preferred in itertools.product(counts, ("NODE3", None)):
        values = []
        for hint in hints[:count]:
            choices = (preferred if values else first, "NODE3", 1, True, [], {})
            values.append(next((value for value in choices if fits(hint, value)), {}))
        yield values


def test_every_change_is_refused_for_its_arguments(access, client):
    changes = [declared for declared in PACKAGES.declarations() if not isinstance(declared, QueryType)]
    before = list(access.executed)
    for declared in changes:
        for arguments in calls_without_id(declared):
            with pytest.raises(CommandRefused) as refused:
                client.call_once(declared.object, declared.method, *arguments)
            # With any other code, a shifted argument was looked up as a name.
            assert "bad-argument" == refused.value.report.code, (declared.name, arguments)

    assert len(changes) > 100
    assert before == access.executed


def test_other_spellings_of_a_node_are_no_request_id(client):
    for text in ("FRANKFURT2", "frankfrut2", "node3.lan", "node4.example.org", "10.0.0.3"):
        with pytest.raises(CommandRefused, match="takes a request id first"):
            client.call_once("Node", "pause", text)


def test_correct_calls_keep_working_with_any_style_of_id(client):
    for request in (uuid.uuid4().hex, str(uuid.uuid4()), "request-1", "00000002", "pause-NODE1", "1798848000.25"):
        client.call_once("Node", "pause", request)
        assert "Paused" == client.call("Node", "local")["state"]
        client.change("Node", "resume")
    client.call_once("Node", "pause", NODE, "NODE3")
    client.call_once("Group", "move", GROUP, GROUP)
    client.change("Group", "create", "NODE3")
