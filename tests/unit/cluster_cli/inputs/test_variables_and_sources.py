"""A document from a text, its variables and the files that were sent with it."""

import pytest

from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.inputs.documents import from_bytes

HEAD = "groups:\n G:\n  Resources:\n   R:\n    Parameters:\n     "
FILES = {"a.env": 'A="${no"\n', "b.env": "A='x y'\nB=2\n", "./key": "${K}\r\n", "empty": "\n"}


def from_text(text, variables=None, files=None):
    return from_bytes(text.encode(), variables, {name: file.encode() for name, file in (files or {}).items()})


def parameters(text, variables=None):
    return from_text(HEAD + text, variables, FILES).content["groups"]["G"]["Resources"]["R"]["Parameters"]


@pytest.mark.parametrize("value", ["1.10", "7", "null", "a\nUser: root", "{source: key}", "${V}", r"\1 # '"])
def test_a_value_stays_text(value):
    assert parameters("X: ${V}", {"V": value}) == {"X": value}


def test_defaults_escapes_and_keys():
    assert parameters("K${V}: ${W:-a b}${E:-} $${V} $V $$ ${V:?x}", {"V": "1", "E": ""}) == {"K1": "a b ${V} $V $$ 1"}


def test_files_that_worked_keep_their_meaning_and_get_a_note():
    assert parameters("X: ${V} $${V} ${") == {"X": "${V} $${V} ${"}
    assert "Line 6: ${V} is kept" in from_text(HEAD + "X: ${V}").notes[0]
    assert parameters("Environment: {source: b.env}") == {"Environment": {"source": "b.env"}}
    assert "[source: FILE]" in from_text(HEAD + "Environment: {source: b.env}").notes[0]


def test_an_unused_variable_gets_a_note():
    assert "does not use RELEAXE" in from_text(HEAD + "X: ${RELEASE:-1}", {"RELEAXE": "2"}).notes[0]


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("SecretEnvironment", '[source: "${V}.env", B=3, C: {source: key}]', ["A=x y", "B=3", "C=${K}"]),
        ("Environment", "{C: {source: key}}", {"C": "${K}"}),
        ("Password", "{source: key}", "${K}"),
        ("ConfigFiles", "{/a: {source: key}}", {"/a": {"content": "${K}\r\n"}}),
    ],
)
def test_sources_are_read_and_not_expanded(name, text, value):
    assert parameters(f"{name}: {text}", {"V": "b"}) == {name: value}


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("X: ${RELEAXE}", "line 6: .*you may mean RELEASE"),
        ("X: |\n      a\n      ${PATH}", "line 8: the variable PATH has no value"),
        ("X: ${EMPTY}", "line 6: .*is empty"),
        ("X: ${RELEASE%.*}", "line 6: write a variable as"),
        ("X: [a, /srv/${RELEASE}]", "line 6: .*needs quotes"),
        ("X1: a\n     X${RELEASE}: b", "line 7: .*twice"),
        ("Environment: [source: a.env]", "line 6: Environment: a.env, line 1: Compose expands"),
        ("Environment:\n      A: {source: empty}", "line 7: .*is empty"),
        pytest.param(f"ConfigFiles: {{/a: {{source: '{__file__}'}}}}", "line 6: .*was not sent", id="disk"),
        ("X: a: b", "line 6: .*quote a value that contains"),
        ("X: 'a\n\n", "quote that opens in line 6"),
        ("X: [a\n", "bracket that opens in line 6"),
        ("X: */5 * * * *", "line 6: .*quote"),
        (r'X: "\d"', "line 6: .*single quotes"),
        ("X: \x1b", "line 6: .*control character"),
    ],
)
def test_a_mistake_has_a_line_and_a_remedy(text, problem):
    with pytest.raises(CommandFailed, match=problem):
        parameters(text, {"RELEASE": "1", "EMPTY": ""})


def test_variables_cannot_inflate_a_document_without_limit():
    with pytest.raises(CommandFailed, match="too large"):
        parameters("X: " + "${V}" * 100_000, {"V": "x" * 1_000_000})
