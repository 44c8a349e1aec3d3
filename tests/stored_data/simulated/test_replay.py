"""Journals of the functional levels below 4 lead to the data that release 0.5.0 has reached with them."""

from __future__ import annotations

from dataclasses import fields, replace

import pytest

from clussvc.migrations.configuration.replay import apply_stored
from clussvc.migrations.configuration.upgrade import upgrade
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.outages.ledger import Ledger
from clussvc.model.resources.resource_type import check_kinds
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.resources.catalogue import built_in_declarations
from clussvc.system import codec
from tests.stored_data.simulated.journals import journals

LEVELS = pytest.mark.parametrize("level", range(4))


def of_level(level):
    found = [journal for journal in journals() if journal.entries[0].proposal.update.level == level]
    assert len(found) >= 60
    return found


def without_wording(config):
    """Blank the texts that ``apply`` has stored, whose wording has changed, and the ledger, which 0.5.0 lacks."""
    return replace(
        config,
        outages=Ledger(),
        recent={request: refusal is not None for request, refusal in config.recent.items()},
        nodes={key: replace(node, down_because=node.down_because.split(",")[0]) for key, node in config.nodes.items()},
        groups={
            key: replace(group, released_because="", move=group.move and replace(group.move, because=""))
            for key, group in config.groups.items()
        },
        resources={
            key: replace(one, standings=tuple(replace(status, words=status.words[:20]) for status in one.standings))
            for key, one in config.resources.items()
        },
    )


def differences(expected, found, path=""):
    """Return the places in which two configurations differ, also in the order of a mapping."""
    if isinstance(expected, dict) and list(expected) == list(found):
        return [line for key in expected for line in differences(expected[key], found[key], f"{path}[{key}]")]
    if hasattr(expected, "__dataclass_fields__") and type(found) is type(expected):
        if expected == found and path:
            return []
        pairs = ((one.name, getattr(expected, one.name), getattr(found, one.name)) for one in fields(expected))
        return [line for name, old, new in pairs for line in differences(old, new, f"{path}.{name}")]
    is_same = expected == found and not isinstance(expected, dict)
    return [] if is_same else [f"{path}: {expected!r:.200} != {found!r:.200}"]


def replay(journal, start, end):
    """Replay some entries from the state that 0.5.0 had before them, and compare every result."""
    config = journal.states.get(start)
    for count, entry in enumerate(journal.entries[start:end], start=start + 1):
        applied = apply_stored(config, entry.proposal)
        config, place = applied.config, (journal.name, count, config and config.level, entry.proposal.update)
        assert bool(entry.refusal) == bool(applied.refusal), (entry.refusal, applied.refusal, place)
        assert entry.events == [record.name for record in applied.records], place
        if count in journal.states:
            assert differences(without_wording(journal.states[count]), without_wording(config)) == [], place[:3]


@LEVELS
def test_a_whole_journal_has_the_same_results(level):
    for journal in of_level(level):
        replay(journal, 0, len(journal.entries))


@LEVELS
def test_a_tail_continues_a_stored_state(level):
    for journal in of_level(level):
        for start in journal.states:
            replay(journal, start, start + 10)


@LEVELS
def test_the_upgrade_does_what_raising_the_level_did_and_adopts_the_defaults(level):
    types = built_in_declarations()
    for journal in of_level(level)[::3]:
        result = upgrade(journal.final, types)

        config, expected = result.config, journal.raised
        groups = {
            key: group
            if group.failover_delay_s or expected.groups[group.instance_of or key].failover_delay_was_set
            else replace(group, failover_delay_s=MEASURED_DELAY)
            for key, group in expected.groups.items()
        }
        # test_upgrade.py covers the history of primaries and the Order of fence devices.
        resources = {
            key: replace(one, history=one.history or config.resources[key].history)
            for key, one in expected.resources.items()
        }
        devices = {
            key: replace(one, order=config.fence_devices[key].order) for key, one in expected.fence_devices.items()
        }
        expected = replace(expected, groups=groups, resources=resources, fence_devices=devices, types=config.types)
        expected = replace(expected, level=LEVEL_MAX, recent=journal.final.recent, changes=journal.final.changes)
        assert differences(without_wording(expected), without_wording(config)) == [], journal.name
        assert result.records[0].name == "cluster.level"
        check_types(journal.raised, config, types)
    assert codec.decode_config(codec.encode_config(config)) == config
    assert upgrade(config, types).config is config


def check_types(raised, config, types):
    built_in = {info.name.casefold(): info for info in types}
    for key, known in raised.types.items():
        declaration = known.declaration if known.declaration.package else built_in.get(key, known.declaration)
        assert config.types[key] == replace(known, declaration=declaration)
    for resource in config.resources.values():
        if resource.type.casefold() in built_in:
            assert check_kinds(config.types[resource.type.casefold()].declaration, resource.private) == ()
