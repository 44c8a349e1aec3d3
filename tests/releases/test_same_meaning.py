"""Command lines that an earlier release accepts have the same meaning now, or their refusal is listed with a reason.

A line that did what was asked must keep working. Only one that was silently misread may be listed.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import click
import pytest

from cluster_cli.cluster_exe import syntax
from cluster_cli.cluster_exe.objects.cluster import CLUSTER
from cluster_cli.nlb import syntax as nlb_syntax
from cluster_cli.routing import grammar_words, is_linux_style
from cluster_cli.verbs import program
from tests.cli.command_lines import random_lines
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
            (old["object"] == "cluster" or line[1] not in syntax.OBJECT_KEYWORDS)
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
        lambda line, old: re.search(r" --?[\w-]+ /(disable|nodefaults|secret|secretfile|yes)\b", " ".join(line)),
    ),
}

OBJECTS_SINCE_0_2_0 = {"diagnose", "log", "monitor", "nodes", "stress", "validate"}
"""As the first word of a line, these named a cluster in 0.1.0."""

REFUSALS = {
    "0.1.0": REFUSED_SINCE_0_2_0 | REFUSED_SINCE_0_3_0 | SPELLED_LIKE_AN_OPTION,
    "0.2.0": REFUSED_SINCE_0_3_0 | SPELLED_LIKE_AN_OPTION,
}
"""For each release, the reasons for refusing lines that it accepted, with the patterns of those lines."""


@pytest.fixture(scope="module")
def typed():
    """Lines in which names resemble Linux-style commands, by the words that the grammar sees."""
    lines = [*random_lines(seed=32, count=10_000), *([option.name] for option in CLUSTER.options)]
    return {("cluster", *grammar_words(line)): line for line in lines}


@pytest.fixture(scope="module", params=RELEASES, ids=lambda release: release.version)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def accepted(release, typed):
    """The lines that the release accepts, each with its meaning then and now. A refused line means None."""
    directory = released(release.commit)
    answer = subprocess.check_output(
        [sys.executable, Path(__file__).with_name("parse_lines.py")],
        cwd=directory,
        env={**os.environ, "PYTHONPATH": str(directory)},
        input=json.dumps(list(typed)),
        text=True,
    )
    lines = [(line, old, meaning_now(line)) for line, old in json.loads(answer)]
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


def is_listed(release, line, old):
    reasons = REFUSALS.get(release.version, {})
    return any(matches(line, old) for patterns in reasons.values() for matches in patterns)


def test_accepted_lines_keep_their_meaning(release, accepted):
    # The action follows from the options, and the name of a default action is internal.
    changed = [line for line, old, new in accepted if new and new | {"action": old["action"]} != old]
    if release in RELEASES[:2]:
        # In 0.3.0, which made it an object, this word already turned the one before it into the name of a cluster.
        changed = [line for line in changed if line[2:3] != ["mirror"]]

    assert {line[1] for line in changed} == (OBJECTS_SINCE_0_2_0 if release.version == "0.1.0" else set()), changed


def test_every_new_refusal_is_listed_with_its_reason(release, accepted):
    unlisted = [" ".join(line) for line, old, new in accepted if new is None and not is_listed(release, line, old)]

    assert not unlisted, "\n".join(unlisted)


def test_accepted_lines_do_not_become_linux_style_commands(accepted, typed):
    """A line that is refused now may be a Linux-style query, but never a change."""
    for words, _, new in accepted:
        line = typed.get(tuple(words))
        # 'patch --force' keeps its meaning where a cluster has that name. Elsewhere it used to fail.
        # A line with two cluster names has been refused since 0.3.0, and may be a Linux-style command there.
        has_two_clusters = new is None and any(word.startswith("--cluster") for word in words[2:])
        if (
            line
            and words[1:2] != ["patch"]
            and not has_two_clusters
            and is_linux_style(line)
            and not has_slash_option(line)
        ):
            assert (new is None or words[1:] == ["mirror", "list"]) and not is_change(line), line


@pytest.mark.parametrize("release", RELEASES[2:], ids=lambda release: release.version, indirect=True)
def test_linux_style_commands_are_not_taken_over_by_the_grammar(accepted, typed):
    accepted_then = {tuple(line) for line, _, _ in accepted}
    newly_accepted = [line for words, line in typed.items() if words not in accepted_then and meaning_now(words)]

    assert [] == [
        line for line in newly_accepted if linux_style_parameters(line) is not None and not has_slash_option(line)
    ]
