"""Parser for the HTML comments that make a guide executable (documentation tests).

Every ``sh`` block of a guide follows one of these comments, each on a line of its own:

    <!-- run MACHINE... [OPTION...] -->     Run each command of the block, on one machine after the other.
    <!-- skip: REASON -->                   The lab cannot run the block.

A ``run`` comment that ends in ``$ COMMAND`` has no block. It performs an action that the page describes in prose, such
as a power failure, or checks a claim of the page. Two comments mark a block as the output of the previous command:

    <!-- whole output -->       No line may be missing, added or out of order. See :mod:`tests.guides.samples`.
    <!-- output -->             An excerpt. Each of its lines must be printed, and ``...`` matches any text.

A machine is ``NODE1`` to ``NODE9``, ``DC1``, ``client``, ``router``, or ``host``, where ``script/lab`` works. Every
command must exit with 0. The options are split like shell words and apply to the last command of the block:

    exit=N              The expected exit code. ``exit=0,13`` accepts either.
    expect=REGEX        The output must match.
    reject=REGEX        The output must not match.
    wait                Repeat the command until all checks pass.
    member              First wait until the machine is a member with quorum. Until then its answers may be stale.
    save=WORD:REGEX     Replace the placeholder WORD in later commands by the first group of the match.
    input               Pass the next block, such as a configuration file, to the ``$`` command as standard input.
"""

from __future__ import annotations

import re
import shlex
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass, replace

from tests.guides.samples import difference

_ITEM = re.compile(
    r"^ *<!-- (?P<comment>[^\n]*) -->$|^(?P<indent> *)```(?P<language>\w*)\n(?P<body>.*?)^(?P=indent)```$",
    re.MULTILINE | re.DOTALL,
)
_MACHINE = re.compile(r"NODE[1-9]|DC[12]|client|router|host")
_HERE_DOCUMENT = re.compile(r"<<'?(\w+)'?")
_DATA_LANGUAGES = ("text", "toml", "yaml", "ini", "sql", "haproxy")


class MarkupError(Exception):
    """A page does not follow the markup. The message starts with the line number."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Checks:
    """The conditions that the result of a command must meet."""

    exit_codes: tuple[int, ...] = (0,)
    expect: tuple[str, ...] = ()
    reject: tuple[str, ...] = ()
    save: tuple[tuple[str, str], ...] = ()
    wait: bool = False
    member: bool = False
    whole_output: str | None = None

    def problem(self, exit_code: int, output: str) -> str:
        """Describe the first condition that is not met, or return an empty string."""
        if exit_code not in self.exit_codes:
            return f"exit code {exit_code}, expected {' or '.join(map(str, self.exit_codes))}"
        for pattern in (*self.expect, *(pattern for _, pattern in self.save)):
            if not re.search(pattern, output, re.MULTILINE):
                return f"the output does not match {pattern}"
        for pattern in self.reject:
            if re.search(pattern, output, re.MULTILINE):
                return f"the output matches {pattern}"
        if self.whole_output is not None and (diff := difference(self.whole_output, output)):
            return f"the output differs from the page:\n{diff}"
        return ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """The commands of one block or comment. A skipped block has a reason and no machines."""

    line: int
    commands: tuple[str, ...]
    machines: tuple[str, ...] = ()
    checks: Checks = Checks()
    stdin: str = ""
    skip_reason: str = ""


def parse(page: str) -> list[Step]:
    """Return the steps of a page in order. Raise MarkupError for a command block that is neither run nor skipped."""
    steps: list[Step] = []
    items = iter(_ITEM.finditer(page))
    for item in items:
        line = page.count("\n", 0, item.start()) + 1
        try:
            if item["comment"] is None:
                if item["language"] not in _DATA_LANGUAGES:
                    raise ValueError("a command block needs a 'run' or 'skip' comment")
            elif item["comment"] in ("output", "whole output"):
                if not steps or steps[-1].skip_reason:
                    raise ValueError("'output' must follow a command that is run")
                add_check = _with_excerpt if item["comment"] == "output" else _with_whole_output
                steps[-1] = add_check(steps[-1], _block(items, *_DATA_LANGUAGES))
            else:
                steps.append(_step(line, item["comment"], items))
        except ValueError as error:
            raise MarkupError(f"line {line}: {error}") from None
    return steps


def _block(items: Iterator[re.Match[str]], *languages: str) -> str:
    item = next(items, None)
    if item is None or item["language"] not in languages:
        raise ValueError(f"the comment must be followed by a block of {' or '.join(languages)}")
    return textwrap.dedent(item["body"])


def _step(line: int, comment: str, items: Iterator[re.Match[str]]) -> Step:
    if reason := re.fullmatch(r"skip: (\S.*)", comment):
        return Step(line=line, commands=split_commands(_block(items, "sh")), skip_reason=reason[1])
    head, _, command = comment.partition(" $ ")
    verb, *words = shlex.split(head)
    machines = tuple(word for word in words if _MACHINE.fullmatch(word))
    if verb != "run" or not machines:
        raise ValueError("expected 'run MACHINE', 'skip: REASON' or 'output'")
    return Step(
        line=line,
        machines=machines,
        checks=_checks([word for word in words if word not in (*machines, "input")]),
        commands=(command,) if command else split_commands(_block(items, "sh")),
        stdin=_block(items, *_DATA_LANGUAGES) if "input" in words else "",
    )


def _checks(options: list[str]) -> Checks:
    checks = Checks()
    for option in options:
        match option.split("=", 1):
            case ["wait"]:
                checks = replace(checks, wait=True)
            case ["member"]:
                checks = replace(checks, member=True)
            case ["exit", codes]:
                checks = replace(checks, exit_codes=tuple(map(int, codes.split(","))))
            case ["expect", pattern]:
                checks = replace(checks, expect=(*checks.expect, pattern))
            case ["reject", pattern]:
                checks = replace(checks, reject=(*checks.reject, pattern))
            case ["save", value]:
                word, pattern = value.split(":", 1)
                checks = replace(checks, save=(*checks.save, (word, pattern)))
            case _:
                raise ValueError(f"unknown option {option}")
    return checks


def _with_whole_output(step: Step, shown: str) -> Step:
    return replace(step, checks=replace(step.checks, whole_output=shown))


def _with_excerpt(step: Step, shown: str) -> Step:
    patterns = (
        r"^\s*" + r"\s+".join(map(re.escape, line.split())).replace(re.escape("..."), ".*") + r"\s*$"
        for line in shown.splitlines()
        if line.strip(" -")  # The width of a table's rule depends on its contents.
    )
    return replace(step, checks=replace(step.checks, expect=(*step.checks.expect, *patterns)))


def split_commands(block: str) -> tuple[str, ...]:
    """Split a block into commands. Continuation lines and here-documents stay with their command."""
    commands = []
    lines = iter(block.splitlines())
    for line in lines:
        parts = [line]
        while parts[-1].endswith("\\"):
            parts.append(next(lines, ""))
        if here := _HERE_DOCUMENT.search(line):
            while parts[-1] != here[1]:
                parts.append(next(lines, here[1]))
        if line.strip() and not line.startswith("#"):
            commands.append("\n".join(parts))
    return tuple(commands)
