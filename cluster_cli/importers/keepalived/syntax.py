"""Parser for keepalived.conf: blocks, comments, ``include``, ``$PARAMETER`` and ``@node`` conditions."""

from __future__ import annotations

import glob
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from clussvc.model.user_input.text import NotUtf8, read_text
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.expansion import Expansion

FILES_MAX: Final = 1_000
FILE_BYTES_MAX: Final = 1 << 20
LINES_MAX: Final = 200_000
LINE_CHARS_MAX: Final = 65_536
DEPTH_MAX: Final = 32
"""Limit on the nesting of blocks, included files and parameters."""

_QUOTED: Final = r""" "(?:\\.|[^"\\])*" | '(?:\\.|[^'\\])*' """
_CODE: Final = re.compile(rf"(?:{_QUOTED}|[^\#!])*", re.VERBOSE)
_TOKEN: Final = re.compile(rf"""(?:{_QUOTED}|\$\{{[^}}]*\}}|[^\s{{}}"'])+|\S""", re.VERBOSE)
_PARAMETER: Final = re.compile(r"\$\{(\w+)\}|\$(\w+)(?=\s|$)")
_OUTSIDE: Final = re.compile(r"\$\{_[A-Z]+\b[^}]*\}|^\$(\w+|\{\w+\})$")
"""A parameter that keepalived computes when it starts, or an undefined one in place of a whole value."""


def refusal(where: str, problem: str) -> CommandFailed:
    """Return the error for a file that cannot be imported."""
    return CommandFailed(Win32.INVALID_PARAMETER, f"{where}: {problem}.", "bad-argument")


def short_name(host: str) -> str:
    """Return a host name in the form in which it is compared."""
    return host.partition(".")[0].casefold()


@dataclass(slots=True, eq=False)
class Statement:
    """A line with its block. The methods that find statements mark them as read."""

    keyword: str
    arguments: list[str]
    where: str
    """The file and line."""
    children: list[Statement] = field(default_factory=list)
    is_read: bool = False
    arguments_read: int = 0

    def all(self, *keywords: str) -> list[Statement]:
        """Return the statements of the block that have one of these keywords, or all of them if none is given."""
        found = [each for each in self.children if not keywords or each.keyword in keywords]
        for each in found:
            each.is_read = True
        return found

    def last(self, *keywords: str) -> Statement | None:
        """Return the last of such statements, which overrides the others."""
        found = self.all(*keywords)
        for each in found[:-1]:
            each.dismiss()
        return found[-1] if found else None

    def entries(self, *keywords: str) -> list[Statement]:
        """Return the lines inside all blocks with these keywords."""
        return [entry for block in self.all(*keywords) for entry in block.all()]

    def dismiss(self) -> None:
        """Mark the statement and everything in it as read."""
        self.is_read, self.arguments_read = True, len(self.arguments)
        for each in self.children:
            each.dismiss()

    def words(self, count: int | None = None) -> list[str]:
        """Return the first ``count`` arguments, or all."""
        found = self.arguments[:count]
        if outside := _OUTSIDE.search(" ".join(found)):
            raise refusal(self.where, f"the value of {outside[0]} is not in the file; write the value itself")
        self.arguments_read = max(self.arguments_read, len(found))
        return found

    def value(self) -> str:
        """Return the first argument. Raises CommandFailed if there is none."""
        if not "".join(self.words(1)).strip():
            raise refusal(self.where, f"{self.keyword} needs a value")
        return self.arguments[0]

    def text(self, keyword: str) -> str:
        """Return the value of a statement of the block; empty if there is none."""
        found = self.last(keyword)
        return found.value() if found else ""

    def number(self, keyword: str, default: float) -> float:
        """Return the numeric value of a statement of the block. Raises CommandFailed."""
        found = self.last(keyword)
        if found and not re.fullmatch(r"[0-9]{1,9}(\.[0-9]*)?|\.[0-9]+", found.value()):
            raise refusal(found.where, f"{keyword} is {found.value()!r}; give a number such as 2")
        return float(found.value()) if found else default


class Reader:
    """Reads a configuration once, as one node sees it."""

    def __init__(self, node: str) -> None:
        self.conditions: dict[str, str] = {}
        """The names in ``@`` conditions, each with its first place."""
        self._node = node
        self._parameters = {"_INSTANCE": node}
        self._files = self._lines_read = 0
        self._expansion = Expansion("parameters and included files")

    def survey(self, text: str, path: Path | None) -> str:
        """Collect the conditions, and return the unconditional ``router_id``."""
        lines = [line for _, line in self._lines(text, path, ())]
        return next((found[1] for line in lines if (found := re.search(r'\brouter_id\s+"?([\w.-]+)', line))), "")

    def read(self, text: str, path: Path | None) -> Statement:
        """Return a statement whose block is the whole configuration. Raises CommandFailed."""
        stack = [Statement("", [], "")]
        for where, line in self._lines(text, path, ()):
            current = None
            # A password may contain any character, and the body of ~SEQ or ~LST is not a statement yet.
            opaque = re.match(r"auth_pass\b(?!.*\s\}$)|~[A-Z]+", line)
            for token in [opaque[0]] if opaque else _TOKEN.findall(line):
                if token in ("{", "}"):
                    _nest(stack, token, where)
                    current = None
                elif token in ('"', "'") or token.startswith(tuple("“”„‘’")):
                    raise refusal(where, 'a quotation mark is unpaired or typographic; enclose the text in "..."')
                elif current is None:
                    stack[-1].children.append(current := Statement(_unquoted(token), [], where))
                else:
                    current.arguments.append(_unquoted(token))
        if len(stack) > 1:
            raise refusal(stack[-1].where, f"the block of {stack[-1].keyword} is not closed; add the missing '}}'")
        return stack[0]

    def _lines(self, text: str, path: Path | None, parents: tuple[Path, ...]) -> Iterator[tuple[str, str]]:
        """Yield the place and text of each effective line. ``parents`` are the files that include this one."""
        directory = path.parent if path else Path()
        parents = (*parents, path.resolve()) if path else parents
        numbered = enumerate(map(_without_comment, re.split(r"\r\n?|\n", text)), 1)
        for number, line in numbered:
            where, whole = f"{path or 'standard input'}:{number}", line
            while whole.endswith("\\") and re.match(r"(@\S+\s+)?\$\w+=", line):
                whole = f"{whole[:-1]}\n{next(numbered, (0, ''))[1]}"
            self._parameters["_PWD"] = str(directory.absolute())
            for each in self._expand(whole, where, 0):
                if found := re.fullmatch(r"include[rmwba]?\s+(.+)", each):
                    yield from self._include(_unquoted(found[1]), directory, where, parents)
                else:
                    yield where, each

    def _expand(self, line: str, where: str, depth: int) -> Iterator[str]:
        """Apply the conditions and parameters of a line."""
        self._lines_read += 1
        if depth > DEPTH_MAX or len(line) > LINE_CHARS_MAX or self._lines_read > LINES_MAX:
            raise refusal(where, "the configuration is too long; check for a parameter that refers to itself")
        if found := re.match(r"@(\^?)(\S+)\s*", line):
            self.conditions.setdefault(found[2], where)
            if (short_name(found[2]) == short_name(self._node)) != bool(found[1]):
                yield from self._expand(line[found.end() :], where, depth + 1)
        elif found := re.match(r"\$(\w+)=", line):
            self._parameters[found[1]] = line[found.end() :].strip()
        elif found := next((one for one in _PARAMETER.finditer(line) if (one[1] or one[2]) in self._parameters), None):
            value = self._parameters[found[1] or found[2]]
            self._expansion.add(len(value))
            replaced = line[: found.start()] + value + line[found.end() :]
            for each in replaced.split("\n"):
                yield from self._expand(each.strip(), where, depth + 1)
        elif line:
            yield line

    def _include(
        self, pattern: str, directory: Path, where: str, parents: tuple[Path, ...]
    ) -> Iterator[tuple[str, str]]:
        names = (name for each in _alternatives(pattern, where) for name in sorted(glob.glob(each, root_dir=directory)))
        paths = [directory / name for name in names if (directory / name).is_file()]
        if not paths:
            yield where, "include"  # Nothing reads this statement, so it is reported.
        for path in paths:
            self._files += 1
            if path.resolve() in parents:
                raise refusal(where, f"including {path} forms a loop; remove this line or narrow its pattern")
            if self._files > FILES_MAX or len(parents) > DEPTH_MAX:
                raise refusal(where, f"at most {FILES_MAX} files can be included, {DEPTH_MAX} levels deep")
            try:
                if path.stat().st_size > FILE_BYTES_MAX:
                    raise ValueError(f"it is larger than {FILE_BYTES_MAX >> 20} MiB")
                text = read_text(path.read_bytes(), path)
            except NotUtf8 as error:
                raise refusal(where, str(error)) from error
            except (OSError, ValueError) as error:
                raise refusal(where, f"{path} cannot be read: {getattr(error, 'strerror', error)}") from error
            self._expansion.add(len(text))
            yield from self._lines(text, path, parents)


def _nest(stack: list[Statement], brace: str, where: str) -> None:
    if brace == "}" and len(stack) > 1:
        stack.pop()
    elif brace == "{" and stack[-1].children and len(stack) <= DEPTH_MAX:
        stack.append(stack[-1].children[-1])
    else:
        raise refusal(where, f"'{brace}' belongs to no block; remove it")


def _alternatives(pattern: str, where: str) -> list[str]:
    """Expand braces such as ``{a,b}.conf``."""
    done: list[str] = []
    waiting = [pattern]
    while waiting:
        if len(done) > FILES_MAX or "\0" in pattern:
            raise refusal(where, "the pattern cannot be expanded; name the files one by one")
        each = waiting.pop()
        if found := re.search(r"\{([^{}]*)\}", each):
            waiting += [each[: found.start()] + part + each[found.end() :] for part in reversed(found[1].split(","))]
        else:
            done.append(each)
    return list(dict.fromkeys(done))


def _without_comment(line: str) -> str:
    found = _CODE.match(line)
    return found[0].strip() if found else ""


def _unquoted(token: str) -> str:
    return re.sub(_QUOTED, lambda found: found[0][1:-1].replace('\\"', '"'), token, flags=re.VERBOSE)
