"""Facts keep their code and their fields wherever their text goes."""

from __future__ import annotations

import copy
import pickle
from dataclasses import replace

import pytest

from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.migrations.sentences.sentence import Sentence
from clussvc.model.facts.fact import Fact, Text, fact_from_plain, fact_to_plain
from clussvc.model.facts.texts import facts_of, with_texts
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.records import HistoryEntry, Record
from clussvc.model.security.redaction import Redactor
from clussvc.model.states import ResourceState
from clussvc.plugin.monitor_link.protocol import FrameReader, report_codec
from clussvc.state.result import with_node
from clussvc.state.updates import Batch, NodeDown, Proposal
from clussvc.system import codec
from tests.unit.state.apply.test_invariants import BASE


class Late(Fact, code="test-late"):
    node: str
    late_ms: int
    others: tuple[str, ...] = ()

    def wording(self):
        return f"{self.node} was {self.late_ms // 1000} s late"


class Quoting(Fact, code="test-quoting"):
    cause: Text

    def wording(self):
        return f"because {self.cause}"


FACT = Quoting(cause=Late(node="NODE1", late_ms=2_499, others=("a", "b")))


def down_config(level=5, because=FACT):
    node = next(iter(BASE.nodes.values()))
    return replace(with_node(BASE, replace(node, down_because=because)), level=level, lease_because=because)


def late_ms(text):
    late = Late.within(text)
    return late and late.late_ms


def reasons(config):
    return late_ms(next(iter(config.nodes.values())).down_because), late_ms(config.lease_because)


def test_a_fact_is_its_text_and_finds_what_it_quotes():
    assert FACT == "because NODE1 was 2 s late"
    assert late_ms(FACT) == 2_499
    assert late_ms(str(FACT)) is None


def test_facts_with_the_same_text_differ_by_their_fields():
    assert Late(node="N", late_ms=2_000) != Late(node="N", late_ms=2_001)


@pytest.mark.parametrize("duplicate", [copy.copy, copy.deepcopy, lambda fact: pickle.loads(pickle.dumps(fact))])
def test_a_copy_keeps_the_fields(duplicate):
    assert late_ms(duplicate(FACT)) == 2_499


def test_an_unknown_code_keeps_its_text_and_fields():
    plain = {"code": "of-a-later-release", "fields": {"cause": {**fact_to_plain(FACT.cause), "text": "late"}}}
    fact = fact_from_plain("new words", plain)

    assert (fact, late_ms(fact), fact_to_plain(fact)) == ("new words", 2_499, plain)


@pytest.mark.parametrize(
    "plain", [{}, {"code": "test-late", "fields": {}}, {"code": "x", "fields": {"find": 1}}, {"code": 1, "fields": {}}]
)
def test_a_malformed_fact_is_refused(plain):
    with pytest.raises(ValueError, match="fact"):
        fact_from_plain("text", plain)


@pytest.mark.parametrize(("level", "expected"), [(4, None), (5, 2_499)])
def test_log_entries_and_snapshots_hold_facts_from_level_5_on(level, expected):
    update = Batch(updates=(NodeDown(node=NodeId(1), incarnation=1, voters_version=0, because=FACT),))
    proposal = Proposal(request=RequestId("r"), proposer=NodeId(1), at_ms=1, update=update)

    decoded = codec.decode_proposal(codec.encode_proposal(proposal, level))

    assert late_ms(decoded.update.updates[0].because) == expected
    assert reasons(codec.decode_config(codec.encode_config(down_config(level)))) == (expected, expected)


def test_the_digest_depends_on_the_fields_and_not_on_the_wording():
    other_value = Quoting(cause=FACT.cause.with_fields(late_ms=2_001))
    digest = codec.config_digest(down_config())

    assert codec.config_digest(down_config(because=FACT.with_text("other words"))) == digest
    assert codec.config_digest(down_config(because=other_value)) != digest


def test_the_database_holds_the_facts_of_events_and_of_objects_that_precede_level_5(tmp_path):
    record = Record(name="node.down", message=FACT, kind="node", object="NODE1", because=FACT.cause)
    store = SqliteConfigStore(tmp_path / "db")
    store.save(1, down_config(4), [HistoryEntry(cursor=1_000, at_ms=1, record=record)])
    store.save(2, down_config(5), [])
    store.close()

    store = SqliteConfigStore(tmp_path / "db")
    assert reasons(store.load()[1]) == (2_499, 2_499)
    assert facts_of(store.history(after=0, limit=1)[0].record) == facts_of(record)
    store.save(3, down_config(because="plain"), [])
    assert reasons(store.load()[1]) == (None, None)
    store.close()


def test_a_report_of_a_monitor_holds_its_fact():
    report = ResourceReported(resource=ResourceId("r"), epoch=1, state=ResourceState.FAILED, detail=FACT)
    (body,) = FrameReader().feed(report_codec().encode(report))

    assert late_ms(report_codec().decode(body).detail) == 2_499


def test_a_secret_is_masked_in_every_field_also_if_the_text_omits_it():
    fact = Quoting(cause=Late(node="hunter2-secret", late_ms=2_499, others=("also hunter2-secret",)))

    masked = Redactor(["hunter2-secret"]).redact(fact)

    assert "hunter2" not in f"{masked} {fact_to_plain(masked)}"
    assert late_ms(masked) == 2_499
    assert Redactor(["absent-secret"]).redact(fact) is fact


def test_only_the_parts_that_have_changed_are_rewritten():
    config = down_config()
    changed = replace(config, lease_because="new")

    assert with_texts(changed, lambda text, place: place, config) == replace(
        config, lease_because="Config.lease_because"
    )


def test_a_sentence_reads_what_it_writes():
    sentence = Sentence(Late, "{node:word} ({others:names}): {late_ms:seconds} s")
    fact = Late(node="N", late_ms=2_500, others=("a", "b"))

    assert sentence.write(fact, str) == "N (a, b): 2.5 s"
    assert sentence.read("N (a, b): 2.5 s", lambda text, _: text) == fact
    assert sentence.read("N (a, b): soon", lambda text, _: text) is None
