"""What plug-ins, HTTP clients and running operations rely on, as facts about subjects.

A later release must keep every fact. A fact that begins with ``requires`` is a demand on the other side instead: it may
be dropped, and a released subject must not gain one.

Run as a program with a release on PYTHONPATH, this writes that release's pins into the directory that it is given.
"""

from __future__ import annotations

import dis
import enum
import importlib
import inspect
import json
import re
import sys
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import clussvc.plugin
from clussvc import api
from clussvc.api.engine.arguments import unpack
from clussvc.api.engine.kind import kind_of
from clussvc.api.engine.runner import next_step
from clussvc.api.requests import Declaration, StartType
from clussvc.api.support.roles import Role, find_role
from clussvc.model.levels import FORMAT_OF_LEVEL
from clussvc.model.operations import find_operation
from clussvc.model.records import Author
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from clussvc.state.updates import Batch, CancelOperation, Proposal
from clussvc.system import codec
from cluster_cli.http_api import openapi
from tests.operations.harness import cancel
from tests.operations.test_interruptions import SCENARIOS

DEMAND = "requires "
SEPARATOR = " | "


def read_pins(path):
    """Return the facts of each subject in a file."""
    lines = (line.split(SEPARATOR) for line in path.read_text().splitlines())
    return {subject: set(facts) for subject, *facts in lines}


def write_pins(path, subjects):
    """Write one line for each subject."""
    lines = (SEPARATOR.join([subject, *sorted(facts)]) for subject, facts in sorted(subjects.items()))
    path.write_text("\n".join(lines) + "\n")


def breaks(pinned, today):
    """Yield a sentence for each difference that is not a mere addition."""
    for subject, facts in pinned.items():
        if subject not in today:
            yield f"{subject} is gone"
            continue
        yield from (f"{subject} lost {fact}" for fact in sorted(facts - today[subject]) if not fact.startswith(DEMAND))
        yield from (f"{subject} now {fact}" for fact in sorted(today[subject] - facts) if fact.startswith(DEMAND))


# --- The Raft log ---


def log_facts():
    """Return the format of each level, and the bytes of an entry. tests/unit/formats pins the fields of the updates."""
    batch = Batch(updates=(CancelOperation(number=7, who="ann"),), whole=True)
    author = Author(who="ann", place="NODE1", why="a test")
    entry = codec.encode_proposal(Proposal(request="r1", proposer=2, at_ms=3_000, update=batch, author=author))
    subjects = {f"level {level}": {f"format {version}"} for level, version in FORMAT_OF_LEVEL.items()}
    # The first byte may be any format version that can express the entry.
    return subjects | {"a batch with an author": {entry[1:].hex()}}


# --- The plug-in interface ---

MADE_BY_THE_SERVICE = """Change Cluster ClusterView Copies Harness Job NodeView Outcome PackageHandler Planner Process
    Promotion Provider Resource ResourceView Run Session Trial"""
"""The classes whose constructors are internal."""


def plugin_facts(is_public=lambda owner, member: True):
    """Return the exports of ``clussvc.plugin``, their members, and the arguments of everything callable."""
    subjects = {}
    for word in clussvc.plugin.PUBLIC_MODULES:
        module = importlib.import_module(f"clussvc.plugin.{word}")
        subjects[module.__name__] = set(module.__all__)
        for name in module.__all__:
            exported = getattr(module, name)
            if exported is not api:
                subjects |= _export_facts(f"{word}.{name}", exported, is_public)
    for declared in PACKAGES.declarations():
        subjects[f"api {declared.name}"] = signature_facts(declared.function)
    for word in api.requests.WORDS.values():
        members = vars(getattr(api, word))
        subjects[f"api.{word}"] = {key for key, value in members.items() if isinstance(value, Declaration)}
    return subjects


def _export_facts(subject, exported, is_public):
    if not inspect.isclass(exported) and not inspect.ismodule(exported):
        return {subject: _value_facts(exported)}
    owner = subject.partition(".")[2]
    subjects = {subject: _class_facts(owner, exported) if inspect.isclass(exported) else set()}
    for name in _member_names(exported):
        if not name.startswith("_") and is_public(owner, name):
            member = getattr(exported, name, None)
            is_described = inspect.isfunction(member) or inspect.ismethod(member) or isinstance(member, enum.Enum)
            subjects[f"{subject}.{name}"] = _value_facts(member) if is_described else set()
    return subjects


def _member_names(exported):
    """The attributes, also those that only instances have, but not those inherited from Python's own classes."""
    if inspect.ismodule(exported):
        return set(vars(exported))
    names = set()
    for base in exported.__mro__:
        if base.__module__.startswith(("clussvc", "cluster_cli")):
            names |= {*vars(base), *inspect.get_annotations(base)}
            if inspect.isfunction(constructor := vars(base).get("__init__")):
                names |= {each.argval for each in dis.get_instructions(constructor) if each.opname == "STORE_ATTR"}
    return names


def _class_facts(name, cls):
    facts = {f"{DEMAND}method {method}" for method in getattr(cls, "__abstractmethods__", ())}
    if issubclass(cls, Exception):
        facts |= {f"is a {base.__name__}" for base in cls.__mro__[1:-2]}
    has_constructor = inspect.isfunction(cls.__init__) or hasattr(cls, "_fields")
    if has_constructor and name not in MADE_BY_THE_SERVICE.split() and not issubclass(cls, enum.Enum):
        facts |= signature_facts(cls)
    return facts


def _value_facts(value):
    if isinstance(value, enum.Enum):
        return {f"= {value.value!r}"}
    if isinstance(value, (str, int)):
        return {f"= {value!r}"}
    return signature_facts(value) if inspect.isfunction(value) or inspect.ismethod(value) else set()


def signature_facts(function):
    """Return the name, the position and the simple default of each argument, and whether it is required."""
    parameters = [each for each in inspect.signature(function).parameters.values() if each.name != "self"]
    facts = {"callable"}
    for position, parameter in enumerate(parameters, start=1):
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            facts.add("*" if parameter.kind is parameter.VAR_POSITIONAL else "**")
            continue
        name = f"argument {position}" if parameter.kind is parameter.POSITIONAL_ONLY else parameter.name
        facts.add(f"{position}. {name}" if parameter.kind is parameter.POSITIONAL_OR_KEYWORD else name)
        if parameter.default is parameter.empty:
            facts.add(DEMAND + name)
        elif isinstance(parameter.default, (str, int, float, type(None))):
            facts.add(f"{name}={parameter.default!r}")
    return facts


def _documented_members():
    """Return a filter for the members that the release documents. The others are internal."""
    from tests.docs.generate import plugins

    docs = Path(clussvc.__file__).parents[1] / "docs"
    pages = docs.glob("plugins/*.md")
    code = re.findall(r"(?s)```.*?```|`[^`]+`", "\n".join(page.read_text() for page in pages))
    words = set(re.findall(r"\w+", " ".join(code)))
    listed = {owner: names.split() for owner, names in plugins._PUBLIC_MEMBERS.items()}
    return lambda owner, member: member in listed.get(owner, words) or member in _DESCRIBED_IN_PROSE.get(owner, ())


_DESCRIBED_IN_PROSE = {"Failed": ("status", "message", "code"), "Run": ("arguments",)}


# --- The HTTP API ---


def http_facts():
    """Return the routes with their roles and parameters, and the fields of all bodies."""
    document = openapi.document()
    schemas = document["components"]["schemas"]
    subjects, sent = {}, set()
    for path, methods in document["paths"].items():
        for method, route in methods.items():
            facts = {f"id {route['operationId']}", f"role {route.get('x-role', 'any')}"}
            lowest = find_role(route.get("x-role", ""))
            facts |= {f"role {role.word}" for role in Role if lowest and role > lowest}  # A route may admit more.
            for parameter in route["parameters"]:
                facts |= {f"{parameter['name']}: {kind}" for kind in _types(parameter["schema"])}
                facts |= {DEMAND + parameter["name"]} if parameter.get("required") else set()
            facts |= {f"takes {name}" for name in _references(route.get("requestBody"))}
            facts |= {f"returns {name}" for name in _references(route["responses"]["200"])}
            subjects[f"{method.upper()} {path}"] = facts
            sent |= _reachable(route.get("requestBody"), schemas)
    for name, schema in schemas.items():
        fields = schema.get("properties", {})
        facts = {f"{field}: {kind}" for field, value in fields.items() for kind in _types(value)}
        facts |= {(DEMAND if name in sent else "always ") + field for field in schema.get("required", ())}
        subjects[f"schema {name}"] = facts if fields else set(_types(schema))
    return subjects


def _types(schema):
    """Yield each alternative of a schema, without its limits."""
    if "$ref" in schema:
        yield schema["$ref"].rpartition("/")[2]
    elif "anyOf" in schema:
        yield from (kind for alternative in schema["anyOf"] for kind in _types(alternative))
    elif "enum" in schema:
        yield from map(json.dumps, schema["enum"])
    elif "prefixItems" in schema:
        yield from (f"item {at} {kind}" for at, item in enumerate(schema["prefixItems"]) for kind in _types(item))
    elif schema.get("items"):
        yield from (f"[{kind}]" for kind in _types(schema["items"]))
    elif schema.get("additionalProperties"):
        yield from (f"{{{kind}}}" for kind in _types(schema["additionalProperties"]))
    else:
        yield schema.get("type", "any")


def _references(part):
    return set(re.findall(r'#/components/schemas/([^"]+)', json.dumps(part)))


def _reachable(part, schemas):
    names, pending = set(), _references(part)
    while pending:
        names |= pending
        pending = _references([schemas[name] for name in pending]) - names
    return names


# --- Operations ---

EMPTY_TEXT = "empty"
"""An empty text may stand for "no" and "none". A later release must read it, but need not write it."""


def kind_facts():
    """Return the steps of each kind of operation."""
    subjects = {}
    for declared in PACKAGES.declarations():
        if isinstance(declared, StartType):
            kind = kind_of(declared, HANDLERS[declared.object].operations_module)
            undos = {f"undo of {name}" for name, step in kind.steps.items() if step.undo}
            subjects[declared.name] = {*kind.steps, *undos, *(["clean-up"] if kind.clean_up else [])}
    return subjects


def record_facts(scenarios, between_steps=lambda record: record):
    """Return the JSON keys and types in the records of these scenarios.

    Each scenario runs to its end, and again with a cancellation in the last step that allows one, for the undos.
    ``between_steps`` may change the record before each step, undo and clean-up.
    """
    subjects = defaultdict(set)
    subjects["scenarios"] = set(map(name_of, scenarios))
    for scenario in scenarios:
        runs = [RecordedRun(scenario(), between_steps, cancel_at=None)]
        runs[0].finish()
        if positions := [record.progress.position for record in runs[0].records.values() if record.can_cancel]:
            runs.append(RecordedRun(scenario(), between_steps, cancel_at=max(positions)))
            runs[1].finish()
        for record in (record for run in runs for record in run.records.values()):
            for subject, kind in _record_shapes(record):
                subjects[subject] |= {kind} - {"NoneType"}
    return dict(subjects)


def name_of(scenario):
    return f"{scenario.__module__.rpartition('.')[2]}.{scenario.__name__}"


class RecordedRun:
    """One run of a scenario, which keeps every version of the operation's record."""

    def __init__(self, world, between_steps, cancel_at):
        self.records = {}
        self._world, self._between_steps, self._cancel_at = world, between_steps, cancel_at
        self._action = None

    def finish(self):
        number = self._world.send(self._world.start())["number"]
        self._observe(find_operation(self._world.access.config().operations, number))
        row = self._world.finish(number, self._at_point)
        expected = "cancelled" if row["cancelled_by"] else "succeeded"
        assert (row["status"], row["left_behind"]) == (expected, ""), (name_of(type(self._world)), row["error"])

    def _at_point(self, driver, is_before):
        if not is_before:
            driver._operation = self._observe(driver._operation)
        elif driver._operation.progress.position == self._cancel_at:
            self._cancel_at = None
            cancel(self._world, driver)

    def _observe(self, record):
        self.records.setdefault(record.version, record)
        previous_action, self._action = self._action, next_step(record)
        if self._action in (None, previous_action):
            return record
        config = self._world.access.config()
        changed = self._between_steps(find_operation(config.operations, record.number))
        operations = tuple(changed if each.number == record.number else each for each in config.operations)
        self._world.access._config = replace(config, operations=operations)
        return changed


def _record_shapes(record):
    if not record.ended:
        yield from shapes(f"{record.kind} state", json.loads(record.progress.state))
        yield from shapes(f"{record.kind} arguments", dict.fromkeys(unpack(record.packed_arguments)))
        for step in record.steps:
            yield from shapes(f"{record.kind} parameter of {step.name}", json.loads(step.parameter))
    yield from shapes(f"{record.kind} result", json.loads(record.progress.result))


def shapes(path, value):
    """Yield the path and the type of a JSON value, and of everything in it."""
    kind = "number" if type(value) in (int, float) else type(value).__name__
    yield path, EMPTY_TEXT if value == "" else kind
    if isinstance(value, dict):
        for key, item in value.items():
            yield from shapes(path_of(path, key), item)
    elif isinstance(value, list):
        for item in value:
            yield from shapes(f"{path}[]", item)


def path_of(parent, key):
    """Return the path of a key. Keys that are data, such as the names of nodes, all have the same path."""
    return f"{parent}.{key if re.fullmatch('[a-z][a-z_]*', key) else '*'}"


if __name__ == "__main__":
    directory = Path(sys.argv[1])
    directory.mkdir(exist_ok=True)
    write_pins(directory / "log.txt", log_facts())
    write_pins(directory / "plugin.txt", plugin_facts(_documented_members()))
    write_pins(directory / "http.txt", http_facts())
    write_pins(directory / "operation-kinds.txt", kind_facts())
    write_pins(directory / "operation-records.txt", record_facts(SCENARIOS))
