"""``cluster lookup`` knows every code and name that the source can print."""

from __future__ import annotations

import ast
import re
from collections import Counter
from pathlib import Path

import pytest

from clussvc.model.resources.claims import ClaimKind
from clussvc.model.security.risks import RiskKind
from clussvc.nlb.host_warnings import CONVERGENCE, HEARTBEATS, LINK, PROBE_PREFIX, RELAYED, SETTINGS, TEAM
from cluster_cli.commands.diagnosis.meanings import all_entries
from tests import syntax_trees
from tests.code_searches import Codes, Sink, Use, last_name

pytestmark = syntax_trees.shares_trees

ROOT = Path(__file__).resolve().parent.parent
KINDS = {
    # Their parameter "code" is a number, a Python object, or the code of another program.
    **dict.fromkeys(("nlb/protocol/", "monitor/calls/", "types/script/l", "model/facts/", "web_server.py")),
    **dict.fromkeys(("ec2.py:api_error", "channels/mail.py", ":resource_control")),
    ":AlertKey": None,  # Its own codes only group problems, and are not shown.
    "security/risks.py:risks_report": "error",
    **dict.fromkeys(("security/risks.py", "hooks/results.py:risk", "groups/impact/", "groups/patching/"), "risk"),
    **dict.fromkeys(("hooks/results.py:warning", "hooks/results.py:ResourceProblem", "model/problems.py"), "problem"),
    **dict.fromkeys(("diagnostics/", "farm_state.py", "model/outages/", "sharing/conflicts.py"), "problem"),
}
"""The kind of the codes that the functions and classes of a path take. The others take error codes."""
SINKS = {
    "Record": Sink("event", "", None, "name"),
    "raise_warning": Sink("warning", "", 0, "key"),
    "WarningChanged": Sink("warning", "", None, "key"),
}
LISTED_AS = {"event": ("event", "log line", "fact"), "fact": ("fact", "event")}

HOST_WARNINGS = (CONVERGENCE, HEARTBEATS, LINK, PROBE_PREFIX.strip(), RELAYED, SETTINGS, TEAM)
MARKERS = {
    "history.baseline",
    "history.boundary",
    "history.filled",
    "history.start",
    "history.state",
    "history.trimmed",
}
"""Rows of the outage history of release 0.5.0, which no command shows."""
OBJECTS = ("cluster", "fence", "group", "network", "node", "resource")
COMPOSED = {
    "malformed-{}": ("configuration", "proposal", "value"),
    "restore-test-{}": ("failed", "skipped"),
    "{}-in-use": ("name", *(kind.replace(" ", "-") for kind in ClaimKind)),
    "{}-failed": ("create", "forcecleanup", "join", "launch", "recover", "trial"),
    "alert.{}": ("firing", "occurred", "resolved"),
    "audit.{}": (),
    "operation.{}": ("started", "cancelling", "succeeded", "failed", "cancelled", "rolled_back", "dismissed"),
    "resource.{}": ("online", "offline"),
    "trace.{}": ("*",),
    "{}.changed": (*OBJECTS, "resourcetype"),
    "{}.renamed": OBJECTS,
    "{}.hold": ("cluster", "group", "node"),
    "displaced-subfolders-{}": ("*",),
    "refused-subfolders-{}": ("*",),
}
"""The values of the computed part of each composed code. Those of ``audit`` are found in the source."""


def indirect_uses(sources):
    """Yield the codes that reach their sink through a value, which the search does not follow."""
    yield from (Use("risk", kind.value, "RiskKind") for kind in RiskKind)
    yield from (Use("warning", key, "the host of a load-balanced cluster") for key in HOST_WARNINGS)
    yield Use("warning", "keyless-tables", "describe_risks")
    for path, source in sources.items():
        for action in re.findall(r'\.audit\(\s*"([a-z_-]+)"', source):
            yield Use("event", f"audit.{action}", path)
        if ".operation(" in source:
            yield from (Use("risk", name.replace("_", "-"), path) for name in risky_operations(source))


def risky_operations(source):
    for function in syntax_trees.parse(source).body:
        for decorator in getattr(function, "decorator_list", ()):
            if last_name(decorator) == "operation" and "risks=HARMLESS" not in ast.unparse(decorator):
                yield function.name


def expanded(uses):
    for use in uses:
        pattern = re.sub(r"(\{\})+", "{}", use.code)
        if "{}" in pattern:
            assert pattern in COMPOSED, f"list the values of {pattern} ({use.place}) in COMPOSED"
            yield from (use._replace(code=pattern.format(value)) for value in COMPOSED[pattern])
        else:
            yield use


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("raise Error('a-b', 'text')", {"a-b"}),
        ("CODE = 'a-b'\nraise Error(CODE if x else 'c', 'text')", {"a-b", "c"}),
        ("Alias = Error\nraise Alias(code='a-b')", {"a-b"}),
        ("class Child(Error):\n def __init__(self): super().__init__('a-b', 'text')", {"a-b"}),
        ("def fail(text, code='a'): raise Error(code, text)\nfail('text', 'b')", {"a", "b"}),
        ("def f(kind): raise Error(f'{kind}-in-use', 'text')", {"{}-in-use"}),
        ("def f():\n code, text = ('a', 'x y') if x else ('b', 'x y')\n return {'code': code}", {"a", "b"}),
        ("def note(name): log.warning(name)\nnote('a.b')", {"a.b"}),
        ("resource.raise_warning(f'copy:{node}', 'text')", {"copy"}),
        ("class Late(Fact, code='a-b'): pass", {"a-b"}),
        ("print('a-b')", set()),
    ],
)
def test_the_search_finds_each_form(source, expected):
    sources = {"errors.py": "class Error:\n def __init__(self, code, message): pass", "user.py": source}

    assert expected == {use.code for use in Codes(sources, {}, SINKS).uses}


def test_every_code_has_a_meaning_and_every_meaning_a_code():
    """One test, so that only one worker parses the source.

    Meanings are in clussvc/diagnostics/, in event_names.py and in the docstrings of facts. A resource type declares its
    facts in its module ``facts``.
    """
    paths = [*ROOT.glob("clus*/**/*.py"), *ROOT.glob("resource_scripts/*.py")]
    sources = {str(path.relative_to(ROOT)): path.read_text() for path in paths}
    uses = {*expanded(Codes(sources, KINDS, SINKS).uses), *indirect_uses(sources)}
    explained = {(entry.kind, entry.name) for entry in all_entries() if entry.meaning}
    wanted = {
        use: {(kind, use.code) for kind in LISTED_AS.get(use.kind, (use.kind,))}
        for use in uses
        if use.code not in MARKERS
    }
    used = set().union(*wanted.values())

    unexplained = sorted(use for use, entries in wanted.items() if entries.isdisjoint(explained))
    unused = sorted(entry for entry in explained - used if entry[0] in ("error", "risk", "warning", "log line"))

    assert not unexplained + unused, "\n".join([*map(str, unexplained), *(f"unused: {entry}" for entry in unused)])


def test_each_code_has_one_sentence_for_each_kind():
    entries = [entry for entry in all_entries() if entry.name]
    counts = Counter((entry.kind, entry.name, entry.number) for entry in entries)

    assert [entry for entry, count in counts.items() if count > 1] == []
    assert [entry.name for entry in entries if not entry.meaning.endswith(".")] == []
