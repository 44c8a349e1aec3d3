"""YAML as people write it: the right meaning, or an error that names the line."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster_cli import documents
from cluster_cli.session import Failed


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
def test_a_value_is_what_stands_there(text: str, value: object) -> None:
    """YAML 1.1 would make booleans, dates, fractions and octal numbers of most of these."""
    assert documents.understood(f"X: {text}") == {"X": value}


@pytest.mark.parametrize(
    "value", ["no", "5", 5, "", "~", "1.10", "2026-12-22", "a: b", "# x", " a ", "a\nb", "é", "0x1", "=", "<<"]
)
def test_what_is_written_is_read(value: object) -> None:
    document = {"groups": {"no": {"X": value, "Y": [str(value), "z"]}}}
    assert documents.understood(documents.written(document)) == document


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"groups:\n\tWEB:\n", "line 2: a tab"),
        (b"groups:\n  WEB:\n\t  Description: x\n", "a tab"),
        ("groups:\n  Büro:\n".encode("latin-1"), "line 2 is not UTF-8"),
        (b"groups:\n  WEB: {}\n  web: {}\n", "line 3: 'web' stands there a second time"),
        (b"a: &a {b: *a}\n", "refers to itself"),
        (b"a: !!python/object:os.system x\n", "line 1"),
        (b"a: !secret x\n", "line 1: YAML reads a value that starts with"),
        (b"a: &x {b: 1}\nc:\n  <<: *x\n", "line 3: '<<'"),
        (b"a: 1\n---\nb: 2\n", "line 2"),
        (b"- a\n", "it has no sections"),
        (b"", "it has no sections"),
        (b"a: [b: c]\n", "single values"),
        (b"a: 'b\n", "line"),
        (b"a: \x00\n", "cannot be used"),
        (b"[" * 100_000, "cannot be used"),
    ],
)
def test_what_cannot_be_meant_names_the_line(tmp_path: Path, data: bytes, words: str) -> None:
    path = tmp_path / "file.yaml"
    path.write_bytes(data)
    with pytest.raises(Failed) as failed:
        documents.read(str(path))
    assert words in str(failed.value)


def test_a_short_file_of_endless_references_is_refused() -> None:
    lines = ["a0: &a0 {x: 1}"] + [f"a{n}: &a{n} {{x: *a{n - 1}, y: *a{n - 1}, z: *a{n - 1}}}" for n in range(1, 40)]
    with pytest.raises(ValueError, match="more than"):
        documents.understood("\n".join(lines))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_byte_order_mark_says_the_encoding(tmp_path: Path, encoding: str) -> None:
    path = tmp_path / "file.yaml"
    path.write_bytes("groups:\r\n  Büro: {}\r\n".encode(encoding))
    assert documents.read(str(path)) == {"groups": {"Büro": {}}}
