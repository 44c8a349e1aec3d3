"""Variables such as ``${RELEASE}`` in a YAML file.

They are replaced in single keys and values after parsing, so that no value can change the structure of the document.
``$NAME`` and ``$$`` stay as they are, because shell commands and the files of nginx are full of them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from clussvc.api.support.sizes import REQUEST
from clussvc.model.user_input.spelling import closest_name

_REFERENCE: Final = re.compile(
    r"\$\$\{|\$\{(?:(?P<name>[A-Za-z_]\w*)(?::-(?P<default>[^{}]*)|:\?[^{}]*)?\})?", re.ASCII
)
_LIKELY_VARIABLE: Final = re.compile(r"\$\{([A-Z][A-Z0-9_]{0,63})[:}]")


class Variables:
    """The variables for one document. With None for the values, nothing is replaced."""

    def __init__(self, values: Mapping[str, str] | None) -> None:
        self._values = values
        self._used: set[str] = set()
        self._characters = 0
        self._unreplaced = ""

    def expand(self, text: str, line: int, *, is_block: bool = False) -> str:
        """Return the text with its variables replaced. Raises ValueError.

        The text of a block starts below ``line``, and has the line breaks of the file.
        """
        if "${" not in text:
            return text

        def line_of(match: re.Match[str]) -> int:
            return line + 1 + text.count("\n", 0, match.start()) if is_block else line

        def replacement(reference: re.Match[str]) -> str:
            try:
                return self._value(reference)
            except ValueError as error:
                raise ValueError(f"line {line_of(reference)}: {error}") from None

        if self._values is not None:
            return _REFERENCE.sub(replacement, text)
        likely = None if self._unreplaced else _LIKELY_VARIABLE.search(text)
        if likely:
            self._unreplaced = (
                f"Line {line_of(likely)}: ${{{likely[1]}}} is kept as it is, because no variables were given. "
                f"To replace it, add --var {likely[1]}=VALUE."
            )
        return text

    def notes(self) -> list[str]:
        """Return a sentence about variables that were not given or not used, if there are any."""
        unused = [name for name in self._values or () if name not in self._used]
        if unused:
            return [f"The file does not use {', '.join(unused[:10])}. Refer to a variable as ${{{unused[0]}}}."]
        return [self._unreplaced] if self._unreplaced else []

    def _value(self, reference: re.Match[str]) -> str:
        assert self._values is not None
        name = reference["name"]
        if reference[0] == "$${":
            return "${"
        if name is None:
            raise ValueError("write a variable as ${NAME} or ${NAME:-default}, and a literal ${ as $${")
        self._used.add(name)
        value = self._values.get(name) or reference["default"]
        if value is None:
            raise ValueError(_missing(name[:100], self._values))
        self._characters += len(value)
        if self._characters > REQUEST.characters:
            raise ValueError("the variables make the document too large; shorten their values")
        return value


def _missing(name: str, values: Mapping[str, str]) -> str:
    if name in values:  # Usually a variable of the pipeline's shell that was not set.
        return f"the variable {name} is empty; give it a value, or write ${{{name}:-}} to allow that"
    closest = closest_name(name, values)
    hint = f" (you may mean {closest})" if closest else ""
    return f"the variable {name} has no value{hint}; add --var {name}=VALUE, or write $${{{name}}} to keep the text"
