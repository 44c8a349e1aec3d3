"""Command lines that an earlier release accepts have the same meaning now, or their refusal is listed with a reason.

A line that did what was asked must keep working. Only one that was silently misread may be listed.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import click
import pytest

from cluster_cli.cluster_exe import syntax
from cluster_cli.cluster_exe.objects.cluster import CLUSTER
from cluster_cli.nlb import syntax as nlb_syntax
from cluster_cli.routing import grammar_words, is_linux_style
from cluster_cli.verbs import program
from tests.cli.command_lines import random_lines
from tests.releases.exemptions import assert_exactly_exempt, not_exempt, not_needed
from tests.releases.parse_lines import meaning
from tests.releases.released import RELEASES, released

pytestmark = [pytest.mark.suite("compatibility"), pytest.mark.slow]


def given(object_, options, *, on="", unless="", when=lambda old: True):
    """Match lines with one of the options, whose action is among ``on`` (by default any) and not among ``unless``."""
    return lambda line, old: (
        old["object"] == object_
        and not old["options"].keys().isdisjoint(options.split())
        and (not on or old["action"] in on.split())
        and old["action"] not in unless.split()
        and when(old)
    )


def has_value(value):
    return lambda line, old: re.search(rf" --?[\w-]+ {value}\b", " ".join(line))


def has_empty_value(line, old):
    empty = {name for name, value in old["options"].items() if value == ""}
    if old["object"] == "nlb":
        return empty & {"cluster", "dest", "ip", "mask", "mode", "interface", "group", "hosts", "rule", "priority"}
    return empty - {"dllname", "wait", "reason", "setowners", "setdependency", "changepassword", "copy"}


REFUSED_SINCE_0_3_0 = {
    "The setting was dropped, and the command reported success.": (
        given("cluster", "ipaddress", unless="create join"),
        given("cluster", "node port", unless="create join addnodes"),
        given("cluster", "profile nodes", unless="create addnodes"),
        given("cluster", "port profile", on="addnodes", when=lambda old: "nodes" not in old["options"]),
        given("cluster", "validfor", unless="addnodes"),
        given("cluster", "path renewlog witness", unless="quorumresource"),
        given("cluster", "maxlogsize", unless="quorumresource create"),
        given("cluster", "properties privproperties", on="create"),
        given("resourcetype", "properties privproperties", on="create"),
        given("resourcetype", "isalive looksalive", unless="create"),
        given("group", "template", unless="create"),
    ),
    "The line asks for two things, and only one was done.": (
        given("cluster", "hold", unless="quorumresource", when=lambda old: old["action"] in old["options"]),
        given("node", "drain", unless="pause stop resume", when=lambda old: old["action"] in old["options"]),
        given("log", "level size trace", when=lambda old: old["action"] in old["options"]),
        given("validate", "nodes", when=lambda old: old["args"]),
    ),
    "One of two contradictory values was dropped.": (
        given("stress", "minutes", when=lambda old: "seconds" in old["options"]),
        lambda line, old: line[-2:] == ["A=1", "A=2"],
        lambda line, old: sum(bool(re.match("(/|--)cluster[:=]", word)) for word in line) > 1,
        lambda line, old: (
            (old["object"] == "cluster" or line[1] not in syntax.OBJECT_KEYWORDS or line[1:2] == line[2:3])
            and any(word.startswith("--cluster") for word in line[2:])
        ),
    ),
    "The selection was ignored, so the command changed or listed more than was asked.": (
        given("log", "node", when=lambda old: old["options"].keys() & {"level", "size", "trace"}),
        given("admincert", "role", on="list revoke"),
        given("group", "from", on="status create templates"),
        given("group", "node", on="templates"),
        given("group", "from", when=lambda old: not old["args"]),
        given("fence", "node agent", unless="status", when=lambda old: not old["args"]),
        given("resourcetype", "type", when=lambda old: old["options"]["type"] not in (None, "", *old["args"])),
        given("nlb", "local", on="rule", when=lambda old: old["args"][1:]),
        given("nlb", "resource probe", when=lambda old: old["args"][1:2] not in (["add"], ["set"])),
    ),
    "The group moved to any node, although /node reads like the target.": (
        given("group", "node", on="moveto", when=lambda old: not old["options"]["moveto"]),
    ),
    "The value of a flag was ignored, so /local:no meant /local.": (
        given("nlb", "local", when=lambda old: old["options"]["local"]),
    ),
    "An empty value, usually an unset variable, was replaced by a default that nobody asked for.": (has_empty_value,),
    "/offline takes a node now, so an unset variable would stop the group on all nodes.": (
        lambda line, old: old["object"] == "group" and line[-1] in ("/offline:", "/off:"),
    ),
}

REFUSED_SINCE_0_2_0 = {
    "A lone option without its slash, as in 'cluster version', was taken for a cluster. /cluster:NAME selects one.": (
        lambda line, old: line == ["cluster", old["cluster"]] and CLUSTER.option(line[1]),
    ),
    "The first word has been an object since 0.2.0, and that object lacks the option.": (
        lambda line, old: line[1] == old["cluster"] and line[1] in OBJECTS_SINCE_0_2_0,
    ),
}

SPELLED_LIKE_AN_OPTION = {
    "A value without '=' is spelled like an option that was added by 0.3.0. --reason=/yes is still taken as text.": (
        has_value("/disable"),
        has_value("/enable"),
        has_value("/nodefaults"),
        has_value("/rebalance"),
        has_value("/secret"),
        has_value("/secretfile"),
        has_value("/yes"),
    ),
}

OBJECTS_SINCE_0_2_0 = {"diagnose", "log", "monitor", "nodes", "stress", "validate"}
"""As the first word of a line, these named a cluster in 0.1.0."""

REFUSALS = {
    "0.1.0": REFUSED_SINCE_0_2_0,
    "0.2.0": REFUSED_SINCE_0_3_0 | SPELLED_LIKE_AN_OPTION,
}
"""The reasons for refusing lines, with the patterns of those lines, by the last release that accepted them."""

RARE_LINES = (
    *sorted(OBJECTS_SINCE_0_2_0),
    "--rename /nodefaults",
    "--rename /rebalance",
    "config --cluster=X",
    "join --port postgresql /user:undo",
    "deploy /port=update",
    "group show /logs",
    "node show /clearfailures",
    "resource X --rename /enable",
    "mirror list",
    "patch --force",
    "rebalance --cluster=X",
    "resource X --rename /disable",
    "resource X --rename /secret",
    "resource X --rename /secretfile",
    "group X --rename /yes",
    "stress /hold:X",
)
"""Lines that need an exemption, and that the random ones include only by chance."""


class Accepted(NamedTuple):
    """A line that a release accepts, with its meaning then and now. A refused line means None."""

    line: list[str]
    old: dict
    new: dict | None


@pytest.fixture(scope="module")
def typed():
    """Lines in which names resemble Linux-style commands, by the words that the grammar sees."""
    lines = [*random_lines(seed=32, count=10_000), *([option.name] for option in CLUSTER.options)]
    lines += map(str.split, RARE_LINES)
    return {("cluster", *grammar_words(line)): line for line in lines}


@pytest.fixture(scope="module", params=RELEASES, ids=lambda release: release.version)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def accepted(release, typed):
    """The lines that the release accepts."""
    directory = released(release.commit)
    answer = subprocess.check_output(
        [sys.executable, Path(__file__).with_name("parse_lines.py")],
        cwd=directory,
        env={**os.environ, "PYTHONPATH": str(directory)},
        input=json.dumps(list(typed)),
        text=True,
    )
    lines = [Accepted(line, old, meaning_now(line)) for line, old in json.loads(answer)]
    assert len(lines) > 3_000
    return lines


def meaning_now(line):
    try:
        return meaning((nlb_syntax if line[0] == "nlb" else syntax).parse(line[1:]))
    except syntax.SyntaxProblem:
        return None


def linux_style_parameters(line):
    """Return the parameters of a complete and valid Linux-style command, or None."""
    try:
        return program.parameters(line) if program.split(line).is_complete else None
    except click.ClickException:
        return None


def is_change(line):
    """Return whether the line is a Linux-style change with all that it needs."""
    found = program.split(line)
    values = linux_style_parameters(line) if found.is_complete and found.command.declared.effect != "query" else None
    return values is not None and bool(values.get("all_", True) or values.get("group"))


def has_slash_option(line):
    """Return whether the line mixes the syntaxes, so that a Linux-style command would take an option for a name."""
    return any(word.startswith("/") and syntax.is_option(word) for word in line)


def by_name(reasons):
    """Return the patterns as predicates of an accepted line, each named after its reason and position."""
    return {
        f"{reason} (pattern {number})": lambda case, matches=matches: matches(case.line, case.old)
        for reason, patterns in reasons.items()
        for number, matches in enumerate(patterns, 1)
    }


def differs_only_in_action(case):
    return case.new | {"action": case.old["action"]} == case.old


def test_accepted_lines_keep_their_meaning(release, accepted):
    changed = [case for case in accepted if case.new and case.new != case.old]
    exemptions = {}
    if release.version == "0.1.0":
        exemptions |= {word: lambda case, word=word: case.line[1] == word for word in OBJECTS_SINCE_0_2_0}
        exemptions["the value of /list is ignored"] = lambda case: case.line[1:] == ["cluster", "/list:"]
    if release.version == "0.2.0":
        exemptions["the name of a default action is internal"] = differs_only_in_action

    assert_exactly_exempt(changed, exemptions)


def test_every_new_refusal_is_listed_and_every_pattern_is_needed(release, accepted):
    refused = [case for case in accepted if case.new is None]
    patterns = {}
    for later in RELEASES[RELEASES.index(release) :]:
        patterns |= by_name(REFUSALS.get(later.version, {}))
    own_patterns = by_name(REFUSALS.get(release.version, {}))

    assert [" ".join(case.line) for case in not_exempt(refused, patterns)] == []
    assert [name for name in not_needed(refused, patterns) if name in own_patterns] == []


def test_accepted_lines_do_not_become_linux_style_commands(release, accepted, typed):
    """A line that is refused now may be a Linux-style query, but never a change."""
    taken_over = []
    for case in accepted:
        line = typed.get(tuple(case.line))
        if line and is_linux_style(line) and (case.new or is_change(line)):
            taken_over.append(case)
    # 'patch --force' keeps its meaning where a cluster has that name. Elsewhere it used to fail.
    exemptions = {"patch": lambda case: case.line[1] == "patch"}
    if release in RELEASES[:2]:
        # Such a line has been refused since 0.3.0, and may be a Linux-style command there.
        exemptions["two cluster names"] = lambda case: (
            case.new is None and any(word.startswith("--cluster") for word in case.line[2:])
        )
        exemptions["a dropped option as a file name"] = lambda case: (
            case.new is None and case.line[1] == "deploy" and has_slash_option(case.line)
        )
        if release.version == "0.2.0":
            exemptions["the port was dropped"] = lambda case: case.new is None and case.line[1:3] == ["join", "--port"]
    else:
        exemptions["mirror list"] = lambda case: case.line[1:] == ["mirror", "list"] and not is_change(case.line[1:])

    assert_exactly_exempt(taken_over, exemptions)


@pytest.mark.parametrize("release", RELEASES[2:], ids=lambda release: release.version, indirect=True)
def test_linux_style_commands_are_not_taken_over_by_the_grammar(release, accepted, typed):
    accepted_then = {tuple(line) for line, _, _ in accepted}
    newly_accepted = [line for words, line in typed.items() if words not in accepted_then and meaning_now(words)]
    taken_over = [line for line in newly_accepted if linux_style_parameters(line) is not None]

    exemptions = {"slash option": has_slash_option}
    if release.version != "0.3.0":
        exemptions = {"no node has such a name": lambda line: line[-3:-2] == ["node"] and has_slash_option(line[-1:])}

    assert_exactly_exempt(taken_over, exemptions)
