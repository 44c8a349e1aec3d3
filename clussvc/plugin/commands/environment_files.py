"""Environment files, as Compose's ``env_file`` and systemd's ``EnvironmentFile`` read them.

A line to which the two give different values is refused. ``export`` and comments after ``;`` are accepted: only one of
them knows each, but the other reads no value there. python-dotenv finds the statements. Its values are not used,
because it treats backslashes differently from both. No error quotes the file, which may hold secrets.
"""

from __future__ import annotations

import io
import re
from typing import Final

from dotenv.parser import Binding, parse_stream

PROBLEMS_SHOWN: Final = 20
NAME: Final = r"[A-Za-z_][A-Za-z0-9_]*"
_ASSIGNMENT: Final = re.compile(rf"(?:export[ \t]+)?(?P<name>{NAME})[ \t]*=(?P<value>.*)", re.DOTALL)
_QUOTED: Final = re.compile(r"""(['"])(?P<inside>(?:\\.|(?!\1)[^\\])*)\1(?P<rest>.*)""", re.DOTALL)
_ESCAPE: Final = re.compile(r"\\(.)", re.DOTALL)
_REFERENCE: Final = re.compile(r"\$[A-Za-z_{$]")
_BLANKS: Final = " \t\r\n"
_DISPUTED_ESCAPES: Final = frozenset("abfnrtv0`\r\n")

_EXPANDED: Final = "Compose expands '$' and systemd does not; write the final value in single quotes"
_COMMENT: Final = "systemd reads this comment as part of the value; give it its own line, or put the # inside quotes"


def parse_environment(text: str) -> dict[str, str]:
    """Return the variables of a file. The last value of a name counts. Raises ValueError with the bad lines."""
    problems = []
    variables = {}
    continued_line = 0
    for binding in parse_stream(io.StringIO(text, newline="")):
        original = binding.original.string
        statement = original.strip(_BLANKS)
        blank_lines = original[: len(original) - len(original.lstrip())].count("\n")
        line = binding.original.line + blank_lines
        if not statement.strip():
            continue
        if statement.startswith(("#", ";")) and "\n" not in statement:
            continued_line = line + 1 if statement.endswith("\\") else 0
            continue
        if line == continued_line:
            problems.append(f"line {line - 1}: systemd before 254 continues a comment after a backslash; remove it")
        try:
            name, value = _variable(binding, statement)
        except ValueError as error:
            problems.append(f"line {line}: {error}")
            continue
        variables[name] = value
    if problems[PROBLEMS_SHOWN:]:
        problems[PROBLEMS_SHOWN:] = [f"and {len(problems) - PROBLEMS_SHOWN} more"]
    if problems:
        raise ValueError(";\n".join(problems))
    return variables


def environment_items(text: str) -> tuple[str, ...]:
    """Return the variables of a file as ``NAME=VALUE``. Raises ValueError with the line."""
    return tuple(f"{name}={value}" for name, value in parse_environment(text).items())


def _variable(binding: Binding, statement: str) -> tuple[str, str]:
    assignment = _ASSIGNMENT.fullmatch(statement)
    if assignment is None:
        raise ValueError("write NAME=VALUE, with only letters, digits and _ in the name, or begin a comment with #")
    if binding.error:
        raise ValueError("a quote is not closed, or text follows it; put one pair of quotes around all of the value")
    quoted = _QUOTED.fullmatch(assignment["value"].lstrip(_BLANKS))
    if quoted is None:
        return assignment["name"], _unquoted(assignment["value"])
    if quoted["rest"]:
        raise ValueError(_COMMENT if "#" in quoted["rest"] else "an unusual space follows the quote; remove it")
    decode = _single_quoted if quoted[1] == "'" else _double_quoted
    return assignment["name"], decode(quoted["inside"])


def _unquoted(text: str) -> str:
    value = text.strip(_BLANKS)
    if re.search(r"\s#", text):
        raise ValueError(_COMMENT)
    if "\\" in value:
        raise ValueError("Compose keeps a backslash and systemd drops it; write the final value in single quotes")
    if _REFERENCE.search(value):
        raise ValueError(_EXPANDED)
    if value != value.strip():
        raise ValueError("the value begins or ends with an unusual space; remove it, or put the value in quotes")
    return value


def _single_quoted(text: str) -> str:
    if "'" in text:
        raise ValueError("only Compose reads \\' as a quote; put the value in double quotes, without that backslash")
    return text


def _double_quoted(text: str) -> str:
    if _DISPUTED_ESCAPES.intersection(_ESCAPE.findall(text)):
        raise ValueError(
            "Compose and systemd read an escape such as \\n differently; write the final value in single quotes, "
            "which may span lines"
        )
    # Compose turns \$ into $$ before it expands, so a bare $ before it pairs up with that.
    unescaped = _ESCAPE.sub(lambda escape: "_" if escape[1] == "$" else " ", text)
    if _REFERENCE.search(unescaped):
        raise ValueError(_EXPANDED)
    return re.sub(r'\\([\\"$])', r"\1", text)
