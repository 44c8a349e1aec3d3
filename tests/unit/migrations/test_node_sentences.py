"""What release 0.5.0 wrote about nodes gives today's facts, and level 4 gets that wording back."""

from __future__ import annotations

import pytest

from clussvc.migrations.sentences.translation import as_of_level_4, read_event, read_text, write_text
from clussvc.model.facts.fact import Fact, fact_to_plain, facts_within
from clussvc.model.facts.nodes import devices, down, events, fencing, links, networks, outages, releasing, timing
from clussvc.model.facts.nodes.combining import is_same_report
from clussvc.model.objects.networks import Interface
from clussvc.model.records import Record

TIMEOUT = "a majority of the voters has received no heartbeat from NODE1 for 814 ms (limit 811 ms)"
TIMEOUT_FACT = down.HeartbeatTimeout(node="NODE1", silent_ms=814, limit_ms=811)
LONGER = "; it may have been out of service for longer"
UNHEALTHY = "NODE1 is unhealthy: it cannot reach the coordinator (no answer; a firewall blocks it)"
SENTENCES = [
    ("NodeDown.because", TIMEOUT, TIMEOUT_FACT),
    (
        "Node.down_because",
        f"the owner of the quorum disk has received no heartbeat from N2 for 9 ms (limit 8 ms){LONGER}",
        down.HeartbeatTimeout(node="N2", silent_ms=9, limit_ms=8, by_disk_owner=True, may_have_begun_earlier=True),
    ),
    (
        "NodeDown.because",
        f"{UNHEALTHY}; {TIMEOUT}{LONGER}",
        down.DownWhileUnhealthy(problem=UNHEALTHY, because=TIMEOUT_FACT.with_fields(may_have_begun_earlier=True)),
    ),
    (
        "NodeDown.because",
        "the service on NODE1 exited, and its resource monitors have terminated all resources",
        down.LastWill(node="NODE1"),
    ),
    ("NodeDown.because", "it has stopped all its resources", down.Withdrew()),
    ("NodeDown.because", "it has stopped all its resources, and x", down.NotAdmitted(obstacle="x")),
    ("NodeDown.because", "it was excluded, because a; b", down.Excluded(cause="a; b")),
    ("Node.down_because", "it handed its groups over", down.HandedOver()),
    ("Node.down_because", "an administrator confirmed that it does not run", down.ConfirmedDown()),
    (
        "Node.down_because",
        "NODE1 asked to be admitted, and it has rejoined too often",
        down.RejoinedTooOften(request=down.AdmissionRequested(node="NODE1", is_verified=False)),
    ),
    (
        "NodeFenced.because",
        "fence device A + B powered it off because a majority of the voters had received no heartbeat from it for 5 ms",
        fencing.PoweredOff(device="A + B", because=fencing.UnreachableBeforeFence(silent_ms=5)),
    ),
    (
        "Group.released_because",
        f"NODE1 went down: {TIMEOUT}",
        down.ReleasedByFailedNode(node="NODE1", because=TIMEOUT_FACT),
    ),
    (
        "ReportNodeOutage.because",
        "quorum was lost: N2 and N3 had not answered for 0.8 s; N4 had not answered for 9.0 s; N5 had been stopped;"
        " the witness was unreachable; then it lost power or was reset",
        outages.OutageThenReboot(
            first=releasing.VotesMissing(
                silent_ms=(("N2", 800), ("N3", 800), ("N4", 9_000)), stopped=("N5",), lacks_witness=True
            ),
            then=outages.PowerLoss(),
        ),
    ),
    (
        "Interruption.because",
        "it was stalled, and quorum was lost: no majority of the voters has acknowledged this node's recent heartbeats",
        outages.Stalled(effect=releasing.VotesMissing()),
    ),
    (
        "Config.lease_because",
        "MaximumLease is 400, although NODE2 has not completed its first quiet period",
        timing.LeaseCapped(maximum_ms=400, need=timing.NodeNeedsLease(node="NODE2", need=timing.NotMeasuredYet())),
    ),
    ("Config.lease_because", "the cluster has fewer than three nodes", timing.TooFewNodes()),
    (
        "ReportStall.message",
        "NODE1 stalled for 700 ms, after 2 more since its previous report: its machine was paused or overloaded. Wait.",
        timing.NodeStalled(node="NODE1", stall_ms=700, unreported=2, advice="Wait."),
    ),
    (
        "ReportNodeFault.because",
        "A link fault has ended: NODE1 communicates with NODE2 again",
        links.LinkRecovered(node="NODE1", peers=("NODE2",)),
    ),
    (
        "Node.quorum_trouble",
        "s3:443 rejects the credential (HTTP 403); it is wrong, has expired or lacks the right to read",
        devices.CredentialRejected(server="s3:443", response="HTTP 403", action="read"),
    ),
    ("Interface.trouble", "the link eth0 is down or has no carrier", networks.NoCarrier(adapter="eth0")),
]


def meaning(text):
    """The codes and values of a fact and of those that it quotes, without any wording."""
    return [
        (fact.code, {name: value for name, value in fact.fields.items() if not isinstance(value, Fact)})
        for fact in facts_within(text)
    ]


@pytest.mark.parametrize(("place", "old", "fact"), SENTENCES)
def test_a_sentence_is_read_and_written(place, old, fact):
    assert meaning(read_text(old, place)) == meaning(fact)
    assert write_text(fact) == old


def stored(name, message, because, subject="NODE1"):
    record = read_event(Record(name=name, message=message, kind="node", object=subject, node="NODE1", because=because))
    assert record.message == message
    return record


def test_a_stored_loss_has_its_silence():
    message = f"Node NODE1 went down: {TIMEOUT}. Quorum had only just returned, so it may have failed much earlier."
    record = stored("node.down", message, TIMEOUT)

    assert events.NodeWentDown.within(record.message).follows_quorum_loss
    assert down.Silence.within(record.because).silent_ms == 814


@pytest.mark.parametrize("name", ["node.outage", "cluster.outage"])
def test_a_stored_outage_has_its_times(name):
    record = stored(name, "It was down.", "its watchdog reset it (duration 9000 ms, uncertainty 2000 ms)")
    fields = fact_to_plain(record.message)["fields"]

    assert (record.message.code, fields["duration_ms"], fields["uncertainty_ms"]) == (name, 9_000, 2_000)
    assert outages.UncleanStop.occurs_in(record.because)


def test_a_stored_cut_off_has_its_delay_and_its_doubt():
    because = "it does not reach the only other node there, and either of them may be at fault (since 1500 ms)"
    record = stored("network.cut-off", "It may be cut off.", because, subject="Public")

    assert networks.CutOff.within(record.message).delay_ms == 1_500
    assert networks.Unlocated.occurs_in(record.because)


def test_a_node_recognises_its_own_report_in_the_wording_of_level_4(monkeypatch):
    """Otherwise it would propose the report again and again."""
    monkeypatch.setattr(networks.NoCarrier, "wording", lambda fact: f"{fact.adapter} is unplugged")
    own = (
        Interface(position=0, address="a", trouble=networks.NoCarrier(adapter="eth0")),
        Interface(position=1, address="b", trouble=networks.AddressMissing(address="b")),
    )

    assert as_of_level_4(own) != own
    assert is_same_report(own, as_of_level_4(own))
    assert not is_same_report(own, as_of_level_4(own[:1]))
