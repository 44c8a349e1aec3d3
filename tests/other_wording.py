"""Prints what the product does, with its own wording or with every letter of its facts and messages replaced.

Run it as ``python -m tests.other_wording own|other SUBJECT``. It is a program, because some facts are made on import.
"""

from __future__ import annotations

import json
import string
import sys
import tempfile
from pathlib import Path

from clussvc.model import messages
from clussvc.model.facts import fact

_LETTERS = string.ascii_letters
_OTHER_LETTERS = str.maketrans(_LETTERS, _LETTERS[1:] + _LETTERS[0])
SEEDS = (3, 31, 100_007, 1_000_003, 2_000_001, *(tens * 10_000_000 + 1 for tens in range(1, 9)))


def reword():
    render, fill = fact.render, messages.fill

    def other_parts(template, fields, nested):
        for part in fill(template, fields, nested):
            yield part.translate(_OTHER_LETTERS) if isinstance(part, str) else part

    fact.render = lambda value: f"{render(value).translate(_OTHER_LETTERS)}: or so (they say)"
    messages.fill = other_parts


def meaning(text):
    """The codes, numbers and flags of a text."""
    return [
        [quoted.code, {name: value for name, value in quoted.fields.items() if isinstance(value, int)}]
        for quoted in fact.facts_within(text)
    ]


def seeds():
    """Every step of some simulated clusters, and their events."""
    from clussvc.state.apply import entry
    from tests.simulation.run import draw_scenario, run_scenario

    events, bounded = {}, entry.bounded_records

    def recording(records):
        for record in records:
            event = [record.name, record.object, record.node, meaning(record.message), meaning(record.because)]
            events[json.dumps(event)] = record.message
        return bounded(records)

    entry.bounded_records = recording
    results = [run_scenario(draw_scenario(seed)) for seed in SEEDS]
    behaviour = [[result.scenario.seed, result.rule, result.trace_hash, result.counts] for result in results]
    return [*behaviour, *events], list(events.values())


def screens():
    """The exit codes of the commands in all screens, and the states, health and codes in the answers that they got."""
    import pytest

    from clussvc.admin.server import AdminServer
    from tests.cli import test_screens as scenarios
    from tests.cli.declared_results import record_answers
    from tests.cli.fake_access import FakeAccess

    behaviour, texts = [], []
    answers = record_answers(pytest.MonkeyPatch())
    for name in scenarios.SCENARIOS:
        lines = (scenarios.SCREENS / f"{name}.txt").read_text().splitlines()
        access = FakeAccess(types=scenarios.FIRST_TYPES if name in scenarios.LISTS_TYPES else None)
        with tempfile.TemporaryDirectory() as directory, AdminServer(access, Path(directory, "admin.sock")):
            for line in scenarios.play(lines, access, Path(directory, "admin.sock"), Path(directory)):
                texts.append(line)
                if line.startswith("$ "):
                    behaviour.append([name, line, sorted(set(verdicts([answer for _, answer in answers])))])
                    answers.clear()
                elif line.startswith("=> "):
                    behaviour[-1].append(line)
    return behaviour, texts


def verdicts(value):
    if isinstance(value, list):
        for item in value:
            yield from verdicts(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key in ("code", "health", "level", "operation") and isinstance(item, str):
                yield f"{key}={item}"
            yield from verdicts(item)


if __name__ == "__main__":
    if sys.argv[1] == "other":
        reword()
    behaviour, texts = {"seeds": seeds, "screens": screens}[sys.argv[2]]()
    json.dump({"behaviour": behaviour, "texts": texts}, sys.stdout)
