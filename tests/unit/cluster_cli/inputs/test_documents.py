"""Hand-written YAML gets its intended meaning, or an error that names the line."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.inputs import documents


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("no", "no"),
        ("Yes", "Yes"),
        ("off", "off"),
        ("1.10", "1.10"),
        ("12:30:00", "12:30:00"),
        ("2026-12-22", "2026-12-22"),
        ("0123", "0123"),
        ("0x10", "0x10"),
        ("1_000", "1_000"),
        ("1e3", "1e3"),
        ("80", 80),
        ("-1", -1),
        ("'80'", "80"),
        ('"~"', "~"),
        ("~", None),
        ("", None),
        ("''", ""),
        ("[a, 1, no]", ["a", "1", "no"]),
        ("Bücher", "Bücher"),
        ("|\n  a\n  b\n", "a\nb\n"),
    ],
)
def test_values_are_read_literally(text: str, value: object) -> None:
    """YAML 1.1 would turn most of these into booleans, dates, floats or octal numbers."""
    assert documents.parse_yaml(f"X: {text}") == {"X": value}


@pytest.mark.parametrize(
    "value", ["no", "5", 5, "", "~", "1.10", "2026-12-22", "a: b", "# x", " a ", "a\nb", "é", "0x1", "=", "<<"]
)
def test_values_survive_a_round_trip(value: object) -> None:
    document = {"groups": {"no": {"X": value, "Y": [str(value), "z"]}}}
    assert documents.parse_yaml(documents.to_yaml(document)) == document


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"groups:\n\tWEB:\n", "line 2: it is indented with a tab"),
        (b"groups:\n  WEB:\n\t  Description: x\n", "a tab"),
        ("groups:\n  Büro:\n".encode("latin-1"), "is not UTF-8 text (line 2)"),
        (b"groups:\n  WEB: {}\n  web: {}\n", "line 3: 'web' appears twice"),
        (b"a: &a {b: *a}\n", "refers to itself"),
        (b"a: !!python/object:os.system x\n", "line 1"),
        (b"a: !secret x\n", "line 1: YAML reads a value that starts with"),
        (b"a: &x 1\nc:\n  <<: *x\n", "line 3: '<<' needs a mapping"),
        (b"a: &x {<<: *x}\n", "refers to itself"),
        (b"a: 1\n---\nb: 2\n", "line 2"),
        (b"- a\n", "it has no sections"),
        (b"", "it has no sections"),
        (b"a: [b: c]\n", "single values"),
        (b"a: 'b\n", "line"),
        (b"a: \x00\n", "is not UTF-8 text (line 1)"),
        (b"a: 1\nb: \x01\n", "line 2: it has a control character"),
        (b"[" * 100_000, "cannot be used"),
    ],
)
def test_an_invalid_file_names_the_line(tmp_path: Path, data: bytes, words: str) -> None:
    path = tmp_path / "file.yaml"
    path.write_bytes(data)
    with pytest.raises(CommandFailed) as failed:
        documents.from_file(str(path))
    assert words in str(failed.value)


def test_alias_expansion_is_limited() -> None:
    lines = ["a0: &a0 {x: 1}"] + [f"a{n}: &a{n} {{x: *a{n - 1}, y: *a{n - 1}, z: *a{n - 1}}}" for n in range(1, 40)]
    with pytest.raises(ValueError, match="more than"):
        documents.parse_yaml("\n".join(lines))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_byte_order_mark_selects_the_encoding(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "file.yaml"
    path.write_bytes("groups:\r\n  Büro: {}\r\n".encode(encoding))
    assert documents.from_file(str(path)).content == {"groups": {"Büro": {}}}


@pytest.mark.parametrize(
    ("anchored", "problem"),
    [
        ("v" * 100_000, "100,663,296 characters"),
        (f"{{? '{'k' * 100_000}' : 1}}", "100,663,296 characters"),
        (f"{{<<: {{? '{'k' * 100_000}' : 1}}}}", "100,663,296 characters"),
        (str(dict.fromkeys(range(500), 1)), "495,000 keys"),
        (str([1] * 1_000), "1,250,000 values"),
        (str([[]] * 500), "285,000 lists and mappings"),
        ("[" * 100 + "]" * 100, "64 levels"),
    ],
    ids=range(7),
)
def test_everything_that_aliases_expand_is_counted_before_it_is_built(monkeypatch, anchored, problem):
    monkeypatch.delattr(documents.yaml, "compose")
    text = f"x-0: &a {anchored}\ngroups:\n" + "".join(f"  g{number}: *a\n" for number in range(1_500))

    with pytest.raises(ValueError, match=f"too large, with more than {problem}"):
        documents.parse_yaml(text)


def test_a_source_file_counts_each_time_that_it_is_used(tmp_path, monkeypatch):
    (tmp_path / "long").write_text("x" * 250_000)
    reads, read_source = [], documents.read_source
    monkeypatch.setattr(documents, "read_source", lambda path: reads.append(path) or read_source(path))
    groups = "".join(f"  g{number}: *a\n" for number in range(1_000))
    path = tmp_path / "a.yaml"
    path.write_text(f"x-0: &a {{Parameters: {{ConfigFiles: {{/a: {{source: long}}}}}}}}\ngroups:\n{groups}")

    with pytest.raises(CommandFailed, match="too large"):
        documents.from_file(str(path))

    assert len(reads) < 410
