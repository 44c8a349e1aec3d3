"""What the summary of an outage says about errors, changes and excluded nodes."""

import pytest

from clussvc.admin.handlers.support.evidence import _from_own_log
from clussvc.diagnostics.history.past import describe_outage, preceding_changes
from clussvc.model.facts.nodes.down import Excluded
from clussvc.model.facts.outages import NodeLost
from clussvc.model.records import Author, HistoryEntry, Record, ValueChange
from clussvc.state.object_values import PRIVATE
from tests.unit.migrations.history.events import accounts, with_facts

APP = {"kind": "resource", "object": "App"}
MISSING = "can't open file '/opt/new/app.py'"


def online(node):
    return Record(name="resource.online", message="", node=node, **APP)


def failed(node, error=MISSING, pid=7):
    because = f"process {pid} (python3) ended with exit status 2: {error}"
    message = f"Resource App failed on {node}: {because}."
    return Record(name="resource.failed", message=message, because=because, node=node, **APP)


def changed(old, new):
    change = ValueChange(name=PRIVATE + "CurrentDirectory", old=old, new=new, **APP)
    return Record(name="resource.properties", message="", author=Author(who="bob"), changes=(change,), **APP)


def down(node, because="no heartbeat"):
    return Record(name="node.down", message=f"{node} went down.", because=because, kind="node", object=node, node=node)


def moved(node):
    return Record(name="group.moved", message=f"WEB moved to {node}.", kind="group", object="WEB", node=node)


def history(*records):
    return [HistoryEntry(cursor=1_000 * n, at_ms=600_000 * n, record=record) for n, record in enumerate(records, 1)]


def summary(*records):
    entries = history(*records)
    account = accounts(entries)[-1]
    return "\n".join([*describe_outage(account, entries[-1].at_ms), *preceding_changes(account, with_facts(entries))])


OFFLINE = Record(name="resource.offline", message="", node="A", **APP)
DEPLOYED = (online("A"), changed("/opt/old", "/opt/new"), OFFLINE, online("A"))


@pytest.mark.parametrize(
    "beginning", [(down("A"), moved("B")), (moved("B"), failed("B", "killed"))], ids=["node failure", "other error"]
)
def test_the_error_of_the_failed_starts_is_quoted_once(beginning):
    assert 1 == summary(online("A"), *beginning, failed("B"), failed("B", pid=8), online("B")).count(MISSING)


def test_an_error_that_began_the_outage_is_not_repeated():
    assert 1 == summary(online("A"), failed("A"), failed("A", pid=8), online("A")).count(MISSING)


def test_a_change_that_works_only_on_the_former_owner_is_the_likely_cause():
    text = summary(*DEPLOYED, down("A"), moved("B"), failed("B"), moved("A"), online("A"))
    assert "App failed to start on B after this change, which is the likely cause: bob changed CurrentDirectory" in text
    assert "may be unrelated" not in text


@pytest.mark.parametrize(
    "records",
    [
        (*DEPLOYED, down("A"), moved("B"), failed("B", "out of memory")),
        (*DEPLOYED, moved("B"), online("B"), failed("B"), failed("B")),
        (*DEPLOYED, down("A"), moved("B"), failed("B"), online("B")),
        (*DEPLOYED[1:], down("A"), moved("B"), failed("B")),
    ],
    ids=["another error", "it ran there before", "it ran there later", "the first setup"],
)
def test_a_change_that_worked_is_otherwise_not_blamed(records):
    assert "likely cause" not in summary(*records)


@pytest.mark.parametrize(
    ("later", "ending"),
    [
        ((), "Undo: cluster config undo 2000"),
        ((changed("/opt/new", "/opt/old"), online("A")), "Event 5000 has undone this."),
        ((changed("/opt/new", "/opt/fixed"), online("A")), "It has been changed again since."),
    ],
    ids=["in effect", "reverted", "replaced"],
)
def test_an_undo_is_offered_only_for_a_cause_that_is_in_effect(later, ending):
    assert summary(*DEPLOYED[:3], failed("A"), *later).endswith(ending)


def test_an_excluded_node_is_not_suspected_of_a_crash():
    outage = accounts(history(online("A"), down("A")))[0].outage
    (sentence,) = _from_own_log(outage, NodeLost(node="A", because=Excluded(cause="heartbeats are lost")), {})
    assert sentence.startswith("A was still running when it was excluded")
