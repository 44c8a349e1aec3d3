"""Splitting of a shell script, a terminal transcript or a crmsh file into statements.

Of the shell's language, only quoting, ``;``, ``&&`` and variables with literal values are interpreted. A command that
depends on anything else carries a problem, because its effect cannot be known without running it.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from cluster_cli.importers.expansion import Expansion
from cluster_cli.importers.pacemaker.formats.crm import KEYWORDS

VARIABLE_LENGTH_MAX: Final = 1024
PROMPT: Final = re.compile(
    r"[ \t]*(?:\[[^\]\n]{1,200}\] ?[#$]|[\w.@-]{1,200}(?::[~/][^\s#$]{0,200} ?[#$>]|#)"
    r"|(?:[-=]?> ?)?\$|crm\([^)\n]{1,200}\)\w*#)"
    r"(?:[ \t]+|$)",
    re.MULTILINE,
)
_COMMAND: Final = r"(?:sudo +)?(?:/usr/sbin/)?(?:pcs|crm) "
_HASH_PROMPT: Final = re.compile(rf"[ \t]*# ?(?={_COMMAND}|crm_\w+ |cibadmin )")
_CRM_STATEMENT: Final = re.compile(rf"[ \t]*(?!exit)(?:{'|'.join(KEYWORDS)})(?!\S)")
_SKIPPED_LINE: Final = re.compile(
    r"[ \t]*(?:#|```|$|Adding \S+ \S+ \(kind:|Assumed agent name |CIB updated|(?:Deprecation )?Warning: ).*\n?",
    re.MULTILINE,
)
"""Comments, empty lines, and what pcs prints after a command that has succeeded."""
_TOKEN: Final = re.compile(
    r"(?P<cut>\\\s*+\Z)|(?P<continued>\\[ \t]*\n(?:>(?= ))?)"
    r"|(?P<end>\n|\Z)|(?P<space>[^\S\n]+)|'(?P<single>[^']*)'"
    r'|"(?P<double>(?:[^"\\]++|\\.)*+)"|\\(?P<escaped>.)|(?P<operator>&&|\|\||<<-?|[0-9]?>[>&]?|[;&|<()])'
    r"""|(?P<plain>[^\s'"\\;&|<>()]+)|(?P<unclosed>.)""",
    re.DOTALL,
)
_EXPANSION: Final = re.compile(r"""\\([$`"\\\n])|\$(\w+)|\$\{(\w+)\}|`|\$[({@*#?$!]""")
_OPENS_BLOCK: Final = frozenset({"if", "for", "while", "until", "case", "select"})
_CLOSES_BLOCK: Final = frozenset({"fi", "done", "esac", "}"})
_NO_EFFECT: Final = frozenset({"set", "sleep", "echo", "true", "cd", "crm_mon", "crm_verify"})
_CONDITIONAL: Final = "whether it runs depends on a condition, a loop, a function or an exit"


@dataclass(frozen=True, slots=True, kw_only=True)
class Statement:
    """One command. A line of a crmsh file is given as the equivalent ``crm`` command."""

    line: int
    words: Sequence[str]
    problem: str
    """Why the words cannot be taken literally, or ""."""

    @property
    def label(self) -> str:
        """The start of the command, as the prefix of a message. Other lines are not quoted: they may hold secrets."""
        if self.words[0] not in ("pcs", "crm"):
            return ""
        count = 4 if self.words[0] == "pcs" else 3
        return " ".join(itertools.takewhile(re.compile(r"\w[\w.-]{0,60}").fullmatch, self.words[:count])) + ": "


class Script:
    """A text that is read statement by statement."""

    def __init__(self, text: str) -> None:
        self.notes: list[str] = []
        self._text = text
        self._position, self._line = 0, 1
        self._variables: dict[str, str] = {}
        self._expanded = Expansion("variables")
        self._problem = ""
        self._depth = 0
        self._delimiter = ""
        """The word that ends the here-document which crm is reading."""
        # Manuals print root's prompt as "#". Among commands without a prompt, it starts a comment.
        self._hash_is_prompt = not re.search(rf"\A#!|^[ \t]*(?:{_COMMAND}|primitive )", text, re.MULTILINE)

    def statements(self) -> Iterator[Statement]:
        """Yield the statements that may affect the configuration."""
        while self._position < len(self._text):
            if self._hash_is_prompt:
                self._skip(_HASH_PROMPT)
            elif _HASH_PROMPT.match(self._text, self._position):
                self.notes.append(f"Line {self._line} starts with '#', and was read as a comment.")
            self._skip(PROMPT)
            if self._skip(_SKIPPED_LINE):
                continue
            line = self._line
            if _CRM_STATEMENT.match(self._text, self._position):
                words = ["crm", *self._words(in_shell=False)]
            else:
                words = self._shell_command(self._words(in_shell=True))
            if words:
                yield Statement(line=line, words=words, problem=_CONDITIONAL if self._depth else self._problem)

    def _skip(self, pattern: re.Pattern[str]) -> re.Match[str] | None:
        if found := pattern.match(self._text, self._position):
            self._position, self._line = found.end(), self._line + found[0].count("\n")
        return found

    def _words(self, *, in_shell: bool) -> list[str]:
        """Consume one statement, and remove its quotes."""
        words: list[list[str]] = [[]]
        self._problem = ""
        while (token := self._skip(_TOKEN)) and (kind := token.lastgroup or "") != "end":
            text = token[kind]
            if in_shell and kind == "operator":
                if text in (";", "&&"):
                    break
                self._problem = self._problem or f"the shell operator {text!r} is not supported"
                words += [[text], []]
            elif in_shell and kind == "plain" and text.startswith("#") and not words[-1]:
                self._skip(re.compile(".*"))
            elif kind == "space":
                words.append([])
            elif kind in ("unclosed", "cut"):
                self._problem = "a quote is not closed, or the last line is cut off"
            elif kind != "continued":
                words[-1].append(self._literal(kind, text, in_shell=in_shell))
        return ["".join(each) for each in words if each]

    def _literal(self, kind: str, text: str, *, in_shell: bool) -> str:
        if kind == "plain" and re.search("[“”„‘’]|(^|=)[–—−]", text):
            self._problem = "it has a typographic quote or dash; replace it with the ASCII character"
        if re.search("[\x00-\x08\x0b-\x1f\ufffe\uffff]", text):
            self._problem = "it contains a control character"
        if kind in ("single", "double") and re.search(rf"\n[ \t]*(?:{_COMMAND}|primitive )", text):
            self._problem = f"a quote is not closed before line {self._line}"
        if not in_shell:
            if self._delimiter and re.search(r"`|\$(?!id\b|role\b)[\w({]", text):
                self._problem = "shell variables in a here-document are not supported"
            return re.sub(r'\\(["\\])|\\\n', r"\1", text) if kind == "double" else text
        if kind not in ("plain", "double"):
            return text
        expanded = _EXPANSION.sub(self._expansion, text)
        if kind == "plain" and re.search(r"\s|\{[^{}]*(,|\.\.)", expanded):
            self._problem = "the shell would expand one of its words to several; write them out"
        if kind == "plain" and text.endswith("$") and self._text.startswith(("'", '"'), self._position):
            self._problem = "the shell's $'...' quotes are not supported"
        return expanded

    def _expansion(self, found: re.Match[str]) -> str:
        if found[1]:
            return found[1].strip("\n")
        if (name := found[2] or found[3]) not in self._variables:
            self._problem = "it uses the output of a command, or a variable that has no literal value in the file"
        value = self._variables.get(name, "")
        self._expanded.add(len(value))
        return value

    def _shell_command(self, words: list[str]) -> list[str]:
        """Interpret what belongs to the shell, and return the command that remains, if any."""
        words = [*itertools.dropwhile(lambda each: each in ("sudo", "export", "then", "else", "do"), words)]
        if not words or words == [self._delimiter]:
            self._delimiter = "" if words else self._delimiter
            return []
        if words[0] in _CLOSES_BLOCK and self._depth:
            self._depth -= 1
            return []
        if words[0] == "exit":
            # In a transcript or a here-document, it only ends one program.
            self._depth = self._depth or int(not self._hash_is_prompt and not self._delimiter)
            return []
        self._depth += words[0] in _OPENS_BLOCK or "{" in words
        if all(re.match(r"[A-Za-z_]\w*=", each) for each in words):
            return self._assign(words)
        words[0] = words[0].removeprefix("/usr/sbin/")
        if operator := next((each for each in ("<<", "<<-") if each in words[:-1]), ""):
            delimiter = words[words.index(operator) + 1]
            if words[0] == "crm":
                self._delimiter, self._problem = delimiter, ""
                return words[: words.index(operator)]
            self._skip(re.compile(rf"(?s).*?(?:^\t*{re.escape(delimiter)}$|\Z)", re.MULTILINE))
        if self._problem and not {"pcs", "crm", "cibadmin"}.isdisjoint(words[1:]):
            return ["sh"]  # Even if the first command of this pipeline or list is only a query, another may not be.
        return [] if words[0] in _NO_EFFECT and not self._problem else words

    def _assign(self, words: list[str]) -> list[str]:
        for name, _, value in (each.partition("=") for each in words):
            self._variables.pop(name, None)
            if not self._problem and not self._depth and len(value) <= VARIABLE_LENGTH_MAX:
                self._variables[name] = value
            if not re.compile(rf"\$\{{?{name}\b").search(self._text, self._position):
                self._problem = "it sets a variable that is never used; is a backslash missing on the line before?"
        return words if self._problem else []
