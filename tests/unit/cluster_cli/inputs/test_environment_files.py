"""Environment files: what Compose and systemd agree on is read, and the rest is refused."""

import pytest

from clussvc.plugin.commands.environment_files import parse_environment


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ('A="two words"', "two words"),
        ("  A = two words \t", "two words"),
        ("export A=1", "1"),
        ("; it's a comment\n# A=0\nA=1\nA=2", "2"),
        ("A=", ""),
        ("A=#a#b=c", "#a#b=c"),
        ('A=it\'s "so"', 'it\'s "so"'),
        ("A=a$1$", "a$1$"),
        (r"A='$b \\ \n # c'", r"$b \\ \n # c"),
        (r'A="\$b \" \d \\"', '$b " \\d \\'),
        ("A='one\n# two\nB=3'", "one\n# two\nB=3"),
        ("\ufeffA=a\u2028b", "a\u2028b"),
    ],
)
@pytest.mark.parametrize("end", ["", "\n", "\r\n\r\n"])
def test_a_value_is_read(text, value, end):
    assert parse_environment(text + end) == {"A": value}


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("A=hunter # note", "comment"),
        ('A="hunter" # note', "comment"),
        ("A=a$hunter", "expands"),
        ('A="${hunter}"', "expands"),
        ("A=hunter$$", "expands"),
        ("A=hunter\\\nmore", "backslash"),
        (r'A="hunter\n"', "escape"),
        (r"A='hunter\'s'", "double quotes"),
        ('A="hunter\nB=2', "not closed"),
        ('A="hunter"s', "text follows"),
        ("A=hunter\u00a0", "unusual space"),
        ("hunter", "NAME=VALUE"),
        ("A: hunter", "NAME=VALUE"),
        ("A.B=hunter", "NAME=VALUE"),
        ("# note \\\nA=hunter", "continues a comment"),
    ],
)
def test_an_ambiguous_line_is_refused_by_its_number_and_not_quoted(text, problem):
    with pytest.raises(ValueError, match=f"^line 5: .*{problem}") as refusal:
        parse_environment(f"# first\nZ='1\n2'\r\n\n{text}\n")
    assert "hunter" not in str(refusal.value)


def test_all_bad_lines_are_reported_up_to_a_limit():
    with pytest.raises(ValueError, match=r"(?s)^line 1: .*line 3: .*line 21: .*and 3 more$"):
        parse_environment("A=$b\nB=1\n" + "word\n" * 22)
