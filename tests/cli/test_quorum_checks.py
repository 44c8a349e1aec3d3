"""Early refusals of timing and quorum changes, and reports of witness access problems."""

from dataclasses import replace

import pytest

from clussvc.admin.handlers.cluster import ClusterHandler
from clussvc.admin.handlers.insight import InsightHandler
from clussvc.admin.roles import Caller, Role
from clussvc.diagnostics.resilience import tolerates_failure
from clussvc.model.errors import ClusterError
from clussvc.state.updates import SetWitness
from tests.cli.fake_access import FakeAccess


def validated(access, area):
    rows = InsightHandler(access, Caller(who="root", role=Role.ADMINISTRATOR), {}).validate()["ok"]
    return [row for row in rows if row["area"] == area]


def handler(access):
    return ClusterHandler(access, Caller(who="root", role=Role.ADMINISTRATOR), {})


@pytest.mark.parametrize(
    ("round_trip_ms", "name", "profile", "accepted"),
    [
        (105, "TimingProfile", "fast", False),
        (105, "timingprofile", "FAST", False),
        (5, "TimingProfile", "fast", True),
        (900, "TimingProfile", "loopback", True),
    ],
)
def test_a_faster_profile_is_refused_if_the_round_trip_rules_it_out(round_trip_ms, name, profile, accepted):
    access = FakeAccess()
    access.replies["NODE2"] = {"round_trip_ms": round_trip_ms}

    answer = handler(access).set_properties("request-1", [{"name": name, "text": profile}], [])

    assert access.config().timing.profile == (profile.lower() if accepted else "lan")
    assert accepted or "the round trip between NODE1 and NODE2 is 105 ms" in answer["report"]["message"]


def test_without_quorum_no_storage_is_prepared(monkeypatch):
    access = FakeAccess()
    access.quorum = False
    for method in ("choose_quorum", "prepare_witness"):
        monkeypatch.setattr(access, method, lambda *_, **__: pytest.fail("storage was prepared"))

    for answer in (
        handler(access).set_quorum("request-1", "", 0, 0, "/srv/q"),
        handler(access).set_witness("request-2", "/mnt/w"),
    ):
        assert "'cluster node start NODE1 --force-quorum NODE1 --force'" in answer["report"]["message"]


def test_a_complete_refusal_message_is_not_wrapped_again(monkeypatch):
    access, message = FakeAccess(), "The majority node set cannot become a quorum disk now: it has a witness."

    def refuse(**_):
        raise ClusterError("quorum-change-refused", message)

    monkeypatch.setattr(access, "choose_quorum", refuse)

    assert handler(access).set_quorum("request-1", "", 0, 0, "/srv/q")["report"]["message"] == message


def test_a_node_that_cannot_use_the_witness_is_reported(monkeypatch):
    access = FakeAccess()
    assert access.execute(SetWitness(path="/mnt/w", token="0" * 16)) is None
    config = access.config()
    two = {key: node for key, node in config.nodes.items() if node.name != "NODE3"}
    config = replace(config, nodes=two, witness=replace(config.witness, opened=config.voters_version))
    monkeypatch.setattr(access, "config", lambda: config)
    assert tolerates_failure(config, "node", now_ms=0).safe

    access.replies["NODE2"] = {"trouble": "it is not mounted"}
    config = replace(config, nodes={**two, 2: replace(two[2], quorum_trouble="it is not mounted")})

    (reason,) = handler(access).any_node_may_fail()["ok"]["because"]
    assert "NODE2 cannot use the witness" in reason
    failed = [row["text"] for row in validated(access, "quorum") if row["level"] == "fail"]
    assert failed == ["NODE2 cannot use the witness: it is not mounted."]
