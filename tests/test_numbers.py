"""``cluster lookup`` knows every event number and status that the source can print."""

import ast
import re
from pathlib import Path

import pytest

from clussvc.model.win32 import Win32
from clussvc.nlb.control import ControlStatus
from cluster_cli.commands.diagnosis.meanings import all_entries
from tests import syntax_trees
from tests.code_searches import last_name

pytestmark = syntax_trees.shares_trees

ROOT = Path(__file__).resolve().parent.parent
TAKE_A_STATUS = {"Report": None, "Screen": None, "replace": None, "of": 1, "CommandFailed": 0, "Failed": 0}
"""The callables whose argument ``status`` is a Win32 status, with its position."""


def numbers_in(trees):
    """Return the event numbers and the statuses that these modules pass on or mention in a text."""
    nodes = {tree: syntax_trees.nodes_of(tree) for tree in trees}
    positions = {}
    for function in (node for tree in trees for node in nodes[tree] if isinstance(node, ast.FunctionDef)):
        names = [argument.arg for argument in function.args.args if argument.arg != "self"]
        if "event_id" in names:
            positions[function.name] = names.index("event_id")
    events, statuses = set(), set()
    for tree in trees:
        values = assigned_values(nodes[tree])
        for node in nodes[tree]:
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                events.update(map(int, re.findall(r"\b[Ee]vent (\d+)", node.value)))
            elif isinstance(node, ast.Call):
                name = last_name(node.func)
                events.update(literals(argument_of(node, "event_id", positions.get(name)), values))
                if name in TAKE_A_STATUS:
                    statuses.update(literals(argument_of(node, "status", TAKE_A_STATUS[name]), values))
    return events - {0}, statuses


def assigned_values(nodes):
    """Return the expressions that a module assigns to each name."""
    values = {}
    for node in nodes:
        if isinstance(node, ast.Assign | ast.AnnAssign):
            target = node.targets[0] if isinstance(node, ast.Assign) else node.target
            for name in target.elts if isinstance(target, ast.Tuple) else [target]:
                if isinstance(name, ast.Name):
                    values.setdefault(name.id, []).append(node.value)
    return values


def argument_of(call, name, position):
    if position is not None and position < len(call.args):
        return call.args[position]
    return next((keyword.value for keyword in call.keywords if keyword.arg == name), None)


def literals(node, values):
    """Return the numbers that an expression can have, as far as its own module shows them."""
    numbers, followed, pending = set(), set(), [node]
    while pending:
        match pending.pop():
            case ast.Constant(value=int(number)):
                numbers.add(number)
            case ast.IfExp(body=body, orelse=orelse):
                pending += [body, orelse]
            case ast.Subscript(value=table):
                pending.append(table)
            case ast.Dict(values=parts) | ast.Tuple(elts=parts):
                pending += parts
            case ast.Name(id=name) if name not in followed:
                followed.add(name)
                pending += values.get(name, ())
    return numbers


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("text = f'{call} hangs (event 7)'", ({7}, set())),
        ("record(event_id=7 if x else 8)", ({7, 8}, set())),
        ("def note(self, event_id): pass\nlog.note(7)", ({7}, set())),
        ("TABLE = {a: (7, b)}\nnumber, level = TABLE[a]\nrecord(event_id=number)", ({7}, set())),
        ("LOST = 7\nReport.of('lost', LOST)\nScreen(status=8)", (set(), {7, 8})),
        ("Response(status=401)", (set(), set())),
    ],
)
def test_the_search_finds_each_form(source, expected):
    assert numbers_in([ast.parse(source)]) == expected


def test_every_number_has_a_meaning():
    events, statuses = numbers_in([syntax_trees.parse(path.read_text()) for path in ROOT.glob("clus*/**/*.py")])
    statuses.update(number for name, number in vars(Win32).items() if name.isupper())
    statuses.update(status.value for status in ControlStatus)
    entries = [*all_entries()]
    known_events = {entry.number for entry in entries if entry.name}
    known_statuses = {entry.number for entry in entries if not entry.name}

    assert {29, 1069, 1130, 1232} <= events
    assert (sorted(events - known_events), sorted(statuses - known_statuses)) == ([], [])
