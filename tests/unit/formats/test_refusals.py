"""At levels 0 to 2, ``apply`` stores the sentences of the releases. From level 3 on, the digest covers no sentence."""

from __future__ import annotations

import ast
from dataclasses import replace
from functools import cache
from pathlib import Path
from string import Formatter

import pytest

from clussvc import codec
from clussvc.compat.refusals import SENTENCES, released_text
from clussvc.global_update.apply.entry import apply
from clussvc.global_update.refusals import different_owners, instance_read_only
from clussvc.global_update.updates import AddDependency, CreateGroup, Proposal, SetResourceProperties
from clussvc.model import reports
from clussvc.model.messages import Message
from tests.unit.formats.sentences import ROOT, templates_in, without_names
from tests.unit.global_update.world import APP, DISK, three_nodes

PINNED = [line.split("\t") for line in Path(__file__).with_name("refusals-level-2.txt").read_text().splitlines()]
"""The templates of release 0.3.0 that can be part of a stored refusal, each with its file."""

SPLIT = {"cannot go from group", "is an instance of {!r} and has its"}
"""Two released templates had a variable word, and are two entries each now. A test below pins their text."""


@cache
def messages_with_ids():
    """Return the id and the names of the fields of each such message in the source."""
    messages = []
    for path in ROOT.rglob("*.py"):
        source = path.read_text()
        if not any(word in source for word in ("Message(", "Report.of(", "bad_argument(")):
            continue
        for call in (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)):
            position = {"Message": 1, "bad_argument": 1, "of": 3}.get(ast.unparse(call.func).rpartition(".")[2])
            for argument in call.args[position : position + 1] if position else ():
                choices = (argument.body, argument.orelse) if isinstance(argument, ast.IfExp) else (argument,)
                fields = {keyword.arg for keyword in call.keywords}
                messages += [(choice.value, fields) for choice in choices if isinstance(choice, ast.Constant)]
    return messages


def test_every_released_template_is_in_the_source_or_in_the_compatibility_module():
    kept = set(map(without_names, SENTENCES.values()))
    in_source = cache(templates_in)
    lost = [
        template
        for path, template in PINNED
        if template not in kept | in_source(path) and not any(words in template for words in SPLIT)
    ]

    assert lost == [], "Nodes would diverge at levels 0 to 2; see clussvc/compat/refusals.py."


def test_every_id_has_a_released_sentence_and_its_fields():
    assert {message_id for message_id, _ in messages_with_ids()} == set(SENTENCES)
    for message_id, fields in messages_with_ids():
        assert {name for _, name, _, _ in Formatter().parse(SENTENCES[message_id]) if name} <= fields, message_id


def refuse(update, level, config=None):
    config = config or replace(three_nodes().config, level=level)
    return apply(config, Proposal(request="refused", proposer=1, at_ms=0, update=update))


@pytest.mark.parametrize("level", [0, 1, 2])
@pytest.mark.parametrize(
    ("update", "shown", "stored"),
    [
        (AddDependency(resource=DISK, provider=APP), "would create a cycle: ", "would close a circle: "),
        (
            CreateGroup(group="new", name="x is not a text "),
            "'x is not a text ' is not a valid group name: it begins or ends with a space.",
            "'x is not a text ' cannot name a group: it begins or ends with a blank.",
        ),
        (SetResourceProperties(resource=APP, common={"Description": 7}), "7 is not a string.", "7 is not a text."),
    ],
)
def test_released_levels_store_the_released_sentence(level, update, shown, stored):
    applied = refuse(update, level)

    assert shown in applied.refusal.message
    assert stored in applied.config.recent["refused"].message
    assert type(applied.config.recent["refused"].message) is str


def test_split_templates_give_the_released_sentences():
    for to, option in (("", "/moveto"), ("N2", "/moveto:N2")):
        assert released_text(different_owners("R", "G", "N1", "H", "N2", to=to).message) == (
            "Resource 'R' cannot go from group 'G' on N1 to group 'H' on N2: both must be on one node; move one of them"
            f" first ('cluster group \"G\" {option}')."
        )
    for kind, word in (("group", "group"), ("resource", "res")):
        assert released_text(instance_read_only(kind, "A#1", "A").message) == (
            f"The {kind} 'A#1' is an instance of 'A' and has its properties from there; change 'A' instead"
            f" ('cluster {word} \"A\" ...')."
        )


def test_level_3_keeps_the_fields_for_a_retry_and_digests_no_sentence(monkeypatch):
    update = CreateGroup(group="new", name="Web ")
    first = refuse(update, 3)
    retry = refuse(update, 3, codec.decode_config(codec.encode_config(first.config)))

    def reworded(kind, name, reason):
        return replace(reports.bad_name(kind, name, reason), message=Message("Bad: {name}", name=name))

    monkeypatch.setattr("clussvc.global_update.checks.names.bad_name", reworded)
    later_release = refuse(update, 3)

    assert retry.refusal == first.refusal != later_release.refusal
    assert retry.refusal.fields == first.refusal.fields
    assert retry.refusal.fields["name"] == "Web "
    assert codec.config_digest(later_release.config) == codec.config_digest(first.config)
