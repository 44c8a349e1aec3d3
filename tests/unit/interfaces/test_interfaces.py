"""What the previous release offered to plug-ins and HTTP clients, or stored for an operation, still works.

The directory beside this file has the pins of that release, and never changes. Additions need no pin.
"""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.api.engine.arguments import pack, unpack
from tests.operations.test_interruptions import SCENARIOS
from tests.unit.interfaces import facts
from tests.unit.interfaces.facts import breaks, read_pins

PINS = Path(__file__).with_name("0.5.0")
WITHDRAWN = re.compile("adopt_defaults|AdoptDefaults")
"""The names whose removal the changelog announces."""
FACTS = {
    "log": facts.log_facts,
    "plugin": facts.plugin_facts,
    "http": facts.http_facts,
    "operation-kinds": facts.kind_facts,
}


@pytest.mark.parametrize("interface", FACTS)
def test_a_released_interface_only_grows(interface):
    pinned = read_pins(PINS / f"{interface}.txt")

    broken = [sentence for sentence in breaks(pinned, FACTS[interface]()) if not WITHDRAWN.search(sentence)]

    assert not broken, "\n".join([f"Release {PINS.name} offers this. Keep it beside what you add.", *broken])


@pytest.mark.suite("compatibility")
def test_operations_keep_their_records_and_continue_from_released_ones():
    """The release may have run all earlier steps, so each step gets only the keys that the release stores."""
    pinned = read_pins(PINS / "operation-records.txt")
    scenarios = [scenario for scenario in SCENARIOS if facts.name_of(scenario) in pinned["scenarios"]]

    today = facts.record_facts(scenarios, between_steps=lambda record: as_released(record, pinned))

    broken = list(breaks({path: kinds - {facts.EMPTY_TEXT} for path, kinds in pinned.items()}, today))
    assert not broken, "\n".join([f"Nodes of release {PINS.name} write and read these keys.", *broken])


def as_released(record, pinned):
    """Return the record as the release would have written it: without later arguments and keys."""

    def known(path, value):
        if isinstance(value, list):
            return [known(f"{path}[]", item) for item in value]
        if isinstance(value, dict):
            paths = {key: facts.path_of(path, key) for key in value}
            return {key: known(paths[key], item) for key, item in value.items() if paths[key] in pinned}
        is_nothing = value is None or value is False
        return "" if is_nothing and facts.EMPTY_TEXT in pinned.get(path, ()) else value

    def known_json(part, text):
        return json.dumps(known(f"{record.kind} {part}", json.loads(text)))

    given = unpack(record.packed_arguments)
    arguments = {name: given[name] for name in given if facts.path_of(f"{record.kind} arguments", name) in pinned}
    steps = [replace(step, parameter=known_json(f"parameter of {step.name}", step.parameter)) for step in record.steps]
    progress = replace(record.progress, state=known_json("state", record.progress.state))
    return replace(record, packed_arguments=pack(arguments), steps=tuple(steps), progress=progress)


def released(name, node=None, *, force=False): ...


@pytest.mark.parametrize(
    ("later", "broken"),
    [
        (lambda name, node=None, wait=0, *, force=False, why="": None, []),
        (lambda name="", node=None, *, force=False: None, []),
        (lambda group, node=None, *, force=False: None, ["f lost 1. name", "f now requires group"]),
        (lambda name, wait=0, node=None, *, force=False: None, ["f lost 2. node"]),
        (lambda name, node=None, *, force=True: None, ["f lost force=False"]),
        (lambda name, node=None, *, why, force=False: None, ["f now requires why"]),
    ],
)
def test_only_compatible_changes_of_a_signature_pass(later, broken):
    assert broken == list(breaks({"f": facts.signature_facts(released)}, {"f": facts.signature_facts(later)}))
