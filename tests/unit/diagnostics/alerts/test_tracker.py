"""The tracker with problems and events that the simulator cannot produce."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.alerts import policy
from clussvc.diagnostics.alerts.own_changes import OwnChanges
from clussvc.diagnostics.alerts.tracker import PATIENCE_MS, Observation, Tracker
from clussvc.diagnostics.problem_codes import ALL
from clussvc.model.outages.ledger import Ledger, Track
from clussvc.model.outages.open_incidents import AlertState
from clussvc.model.outages.outage import Outage
from clussvc.model.problems import Health, Problem
from clussvc.model.records import NOBODY, Author, HistoryEntry, Record
from clussvc.model.reports import Severity
from clussvc.model.security.redaction import Redactor
from clussvc.model.service_log.event_names import EVENTS
from clussvc.model.user_input.notification import alert_mode
from clussvc.state.updates import Proposal, SetAlertState
from clussvc.system import codec
from tests.unit.groups.samples import cluster, group, resource

PATIENCE_S = PATIENCE_MS // 1_000


def problem(code, name="db", *, kind="resource", node="n2", health=Health.DEGRADED, cause="why"):
    listed = "DB" if kind == "resource" else ""
    return Problem(code=code, health=health, kind=kind, object=name, group=listed, node=node, cause=cause, next_step="")


DOWN = problem("node-down", "n1", kind="node", node="n1")
BEHIND = problem("replication-degraded")


class Sender:
    def __init__(self):
        self.config = cluster(group("DB", 2), resource("db", "DB"))
        self.changes = OwnChanges()
        self.now_ms = 1_000_000
        self.tracker = Tracker(AlertState(), 2, self.changes, Redactor(["hunter-two"]).redact, self.now_ms)

    def event(self, name, severity=Severity.WARNING, *, node="n2", author=NOBODY):
        record = Record(
            name=name, message="Text.", kind="resource", object="db", severity=severity, node=node, author=author
        )
        self.changes.note(record, self.now_ms)
        self.tracker.add_event(HistoryEntry(cursor=self.now_ms, at_ms=self.now_ms, record=record), self.now_ms)

    def see(self, duration_s, *problems, silent=False):
        alerts = []
        seen = Observation(config=self.config, problems=policy.keyed(problems), now_ms=0, wall_ms=0)
        for _ in range(duration_s):
            self.now_ms += 1_000
            alerts += self.tracker.step(replace(seen, now_ms=self.now_ms, wall_ms=self.now_ms, has_silent_node=silent))
        return alerts


@pytest.fixture
def sender():
    return Sender()


def outline(alerts):
    return [(alert.state, *(problem.code for problem in alert.problems)) for alert in alerts]


def test_an_early_symptom_waits_for_its_cause_and_the_all_clear_for_the_replica(sender):
    assert sender.see(15, BEHIND, silent=True) == []
    assert outline(sender.see(600, BEHIND, DOWN)) == [("firing", "node-down", "replication-degraded")]
    sender.event("resource.event", node="n1")
    assert sender.see(120, BEHIND, problem("replica-out-of-sync", "db#1", node="n1")) == []
    (end,) = sender.see(20)
    assert (end.state, [entry.record.name for entry in end.events]) == ("resolved", ["resource.event"])


def test_a_node_that_is_down_hides_no_other_fault(sender):
    sender.see(10, DOWN)
    outage = problem("no-owner", health=Health.FAILED)
    assert outline(sender.see(10, DOWN, outage)) == [("firing", "no-owner")]
    assert outline(sender.see(300, DOWN)) == [("resolved",)]
    assert outline(sender.see(10, DOWN, BEHIND)) == [("firing", "replication-degraded")]


def test_a_problem_that_outlasts_its_cause_is_named(sender):
    (begin,) = sender.see(10, DOWN, BEHIND)
    (update,) = sender.see(3 * PATIENCE_S, BEHIND)
    assert (update.incident, outline([update])) == (begin.incident, [("firing", "replication-degraded")])
    assert outline(sender.see(20)) == [("resolved",)]


def test_a_side_effect_of_a_change_alerts_only_if_it_lasts(sender):
    sender.event("resource.restarting", Severity.INFORMATION, author=Author(who="ann"))
    assert sender.see(PATIENCE_S - 5, BEHIND, problem("restart-pending")) == []
    assert outline(sender.see(10, BEHIND)) == [("firing", "replication-degraded")]


@pytest.mark.parametrize(("code", "limit_s"), [("server-not-ready", 20), ("commits-blocked", 65)])
def test_an_outage_after_a_change_alerts_soon(sender, code, limit_s):
    sender.event("resource.restarting", Severity.INFORMATION, author=Author(who="ann"))
    outage = problem(code, health=Health.FAILED)
    assert sender.see(10, outage) == []
    assert outline(sender.see(limit_s - 10, outage)) == [("firing", code)]


def test_a_group_that_fails_on_its_new_node_too_is_not_called_moved(sender):
    moved = Record(name="group.moved", message="Text.", kind="group", object="DB", node="n2")
    sender.tracker.add_event(HistoryEntry(cursor=1, at_ms=sender.now_ms, record=moved), sender.now_ms + 1_000)
    (alert,) = sender.see(30, problem("resource-failed", health=Health.FAILED))
    assert [effect.code for effect in alert.subject.effects] == ["alert-groups-not-online"]


def test_a_single_failed_attempt_alerts_nobody(sender):
    assert sender.see(10, problem("server-not-ready")) + sender.see(60) == []
    assert outline(sender.see(30, problem("server-not-ready"))) == [("firing", "server-not-ready")]


def test_each_warning_arrives_once_and_without_secrets(sender):
    warning = problem("resource-warning", cause="it refuses hunter-two")
    sender.event("resource.warning")
    sender.event("resource.log")
    (alert,) = sender.see(60, warning)
    assert "it refuses ***" in alert.subject and "hunter" not in repr((alert, sender.tracker.state))
    assert sender.see(60, replace(warning, cause="reworded", node="n3")) == []
    assert len(sender.see(60, warning, replace(warning, cause="another"))) == 1


@pytest.mark.parametrize("name", ["audit.force_quorum", "copies.forced", "operation.failed", "resource.warning", "new"])
def test_a_serious_or_unknown_event_alerts_once(sender, name):
    sender.event(name, Severity.ERROR)
    assert outline(sender.see(60)) == [("occurred",)]


def test_repeated_events_are_sent_together(sender):
    alerts = []
    for _ in range(10):
        sender.event("resource.failed", Severity.ERROR)
        alerts += sender.see(30)
    assert [len(alert.events) for alert in alerts + sender.see(PATIENCE_S)] == [1, 1, 8]


def test_thousands_of_problems_make_one_message_and_fit_into_the_log(sender):
    (alert,) = sender.see(7, *(problem("disk-space", f"{number:0>100}") for number in range(5_000)))
    assert (len(alert.problems), alert.omitted) == (50, 4_950)
    update = SetAlertState(state=sender.tracker.state.bounded())
    codec.encode_proposal(Proposal(request="r", proposer=1, at_ms=0, update=update), 5)


def test_the_policy_names_only_known_codes():
    known = {*EVENTS, *(code for codes in ALL for code in codes.split())}
    listed = {name for names in vars(policy).values() if isinstance(names, frozenset) for name in names}
    assert listed - known == set()


def test_selected_events_replace_alerts_unless_both_are_set():
    settings = [{}, {"NotifyEvents": "error"}, {"NotifyEvents": "error", "NotifyAlerts": "on"}]
    assert [alert_mode(replace(cluster(), private=private).setting) for private in settings] == ["on", "off", "on"]


def test_short_failures_of_a_check_add_up_unless_they_are_rare(sender):
    outage = problem("server-not-ready", health=Health.FAILED)
    for _ in range(5):
        assert sender.see(6, outage) + sender.see(400) == []
    for _ in range(2):
        assert sender.see(6, outage) + sender.see(15) == []
    assert outline(sender.see(6, outage) + sender.see(15)) == [("firing", "server-not-ready"), ("resolved",)]


def test_an_incident_begins_with_its_first_problem(sender):
    began_ms = sender.now_ms + 1_000
    (alert,) = sender.see(30, problem("server-not-ready", health=Health.FAILED))
    assert alert.began_ms == began_ms


def test_a_group_that_is_still_down_is_not_called_moved(sender):
    times = dict.fromkeys(("earliest_ms", "began_ms", "latest_ms"), 1)
    row = Outage(
        id="1", kind="group", subject="DB", name="DB", node="n1", cause="", planned=False, ended_ms=None, **times
    )
    sender.config = replace(sender.config, outages=Ledger(groups={"DB": Track(outages=(row,))}))
    moved = Record(name="group.moved", message="Text.", kind="group", object="DB", node="n2")
    sender.tracker.add_event(HistoryEntry(cursor=1, at_ms=sender.now_ms, record=moved), sender.now_ms + 1_000)
    (alert,) = sender.see(30, DOWN)
    assert [effect.code for effect in alert.subject.effects] == ["alert-groups-not-online"]
