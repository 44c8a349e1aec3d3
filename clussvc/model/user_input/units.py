"""The parser and the formatter of durations and sizes, for every front end. What is printed can be typed again.

Values are converted before they are proposed, because what ``apply`` accepts is frozen.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

DWORD_MAX: Final = 2**32 - 1
FLAGS: Final = {"yes": 1, "true": 1, "on": 1, "no": 0, "false": 0, "off": 0}
"""Accepted spellings of boolean values."""
Words = tuple[tuple[str, int], ...]
"""The words of an enumerated property, in lower case, each with the number that is stored for it."""

_TIME: Final = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1_000, "ms": 1}
_SIZE: Final = {"TiB": 2**40, "GiB": 2**30, "MiB": 2**20, "KiB": 2**10, "B": 1}
_SPELLINGS: Final = {
    "ms": "ms msec millisecond milliseconds",
    "s": "s sec second seconds",
    "min": "m min minute minutes",
    "h": "h hr hour hours",
    "d": "d day days",
    "B": "b byte bytes",
    **{unit: f"{unit[0]} {unit[0]}B {unit}" for unit in _SIZE if unit != "B"},
}
_PART: Final = r"([0-9]{1,15})(?:\.([0-9]{1,9}))? ?([a-z]+) ?"


def parse(text: str, unit: str) -> int:
    """Convert a text such as ``1h30min`` or ``1.5GiB`` to a whole number of that unit. Raises ValueError.

    A number without a unit is taken to be in that unit. Sizes are binary, however they are spelled.
    """
    factors = _TIME if unit in _TIME else _SIZE
    spelled = {word.casefold(): factor for name, factor in factors.items() for word in _SPELLINGS[name].split()}
    folded = text.strip().casefold()
    if re.fullmatch(r"-?[0-9]{1,18}", folded):
        return int(folded)
    parts = re.findall(_PART, folded) if re.fullmatch(f"-?(?:{_PART})+", folded) else []
    if not parts or any(word not in spelled for _, _, word in parts):
        wanted = "a duration such as 500ms, 30s, 15min or 1h30min" if unit in _TIME else "a size such as 512MiB or 2GiB"
        raise ValueError(f"{text[:40]!r} is not {wanted}")
    billionths = sum(int(whole + fraction.ljust(9, "0")) * spelled[word] for whole, fraction, word in parts)
    number, rest = divmod(billionths, factors[unit] * 10**9)
    if rest:
        raise ValueError(f"{text[:40]!r} is not a multiple of 1{unit}")
    return -number if folded.startswith("-") else number


def pattern(unit: str) -> str:
    """Return a regular expression for the usual spellings of the texts that :func:`parse` converts to that unit."""
    words = (word for name in (_TIME if unit in _TIME else _SIZE) for word in _SPELLINGS[name].split())
    return rf"-?([0-9]+(\.[0-9]+)? ?({'|'.join(words)}) ?)+"


def is_duration(text: str) -> bool:
    """Return whether a text is a duration with a unit."""
    return _has_unit(text, "ms")


def is_size(text: str) -> bool:
    """Return whether a text is a size with a unit."""
    return _has_unit(text, "B")


def _has_unit(text: str, unit: str) -> bool:
    try:
        parse(text, unit)
    except ValueError:
        return False
    return text.strip()[-1].isalpha()


def exact(number: int, unit: str) -> str:
    """Format a number of that unit in the largest unit that divides it."""
    factors = _TIME if unit in _TIME else _SIZE
    total = number * factors[unit]
    name = next(name for name, factor in factors.items() if total % factor == 0) if total else unit
    return f"{total // factors[name]}{name}"


def rounded(number: int, unit: str) -> str:
    """Format a size or a typed duration in the largest unit that it reaches, with at most one decimal.

    A duration that is only read is formatted by ``format_duration``.
    """
    factors = _TIME if unit in _TIME else _SIZE
    total = number * factors[unit]
    name = next((name for name, factor in factors.items() if total >= factor), unit)
    amount = total / factors[name]
    return f"{amount:.{1 if amount < 10 else 0}f}".removesuffix(".0") + name


class Quantity(NamedTuple):
    """How a numeric property is typed and shown."""

    unit: str = ""
    """The unit in which it is stored; empty for a plain number."""
    unset: str = ""
    """The word for the value that cluster.exe shows as 4294967295."""
    signed: bool = False
    usually_seconds: bool = False
    """It is stored in milliseconds, but a small number without a unit almost always means seconds."""
    has_keywords: bool = False
    words: Words = ()

    @property
    def listed_words(self) -> str:
        """The words with their numbers, as in ``never (0), restart (1)``."""
        return ", ".join(f"{word} ({number})" for word, number in self.words)

    def shown(self, value: object) -> str:
        """Format a stored value."""
        if not str(value).isdecimal():
            return str(value)
        number = int(str(value))
        for word, meaning in self.words:
            if meaning == number:
                return word
        if self.signed and number >= 2**31:
            return exact(number - 2**32, self.unit)
        if number == DWORD_MAX:
            return self.unset or "-1"
        return exact(number, self.unit) if self.unit else str(number)

    def require_unit(self, text: str) -> None:
        """Raise ValueError for a number without a unit that probably means seconds."""
        number = text.strip()
        if self.usually_seconds and re.fullmatch("[1-9][0-9]{0,2}", number):
            raise ValueError(f"{number} needs a unit; write {number}s or {number}ms")

    def stored(self, text: str) -> str:
        """Convert a typed value. Raises ValueError. Hexadecimal numbers and keywords are left to the service."""
        if self.words:
            return str(dict(self.words).get(text.strip().casefold(), text))
        if self.unset and text.strip().casefold() == self.unset:
            return "-1"
        is_keyword = self.has_keywords and text.strip().isalpha()
        if self.unit and not is_keyword and not text.strip().casefold().startswith(("0x", "auto")):
            return str(parse(text, self.unit))
        return text


PLAIN: Final = Quantity()

_UNIT_WORDS: Final = {
    "milliseconds": "ms",
    "seconds": "s",
    "minutes": "min",
    "hours": "h",
    "kb": "KiB",
    "mb": "MiB",
}


def declared(known: Mapping[str, Any]) -> Quantity:
    """Return the quantity of a private property in ``ResourceType.types``."""
    return Quantity(known["unit"], words=tuple(known.get("words", {}).items()))


def guessed(name: str, kind: str, doc: str) -> str:
    """Return the unit of a private property for which none is declared.

    A number has a unit if its description starts with the unit or says "in" the unit, or if its name ends with it.
    """
    words = "|".join(_UNIT_WORDS)
    found = re.search(rf"(?:^|\bin )({words})\b", doc, re.IGNORECASE) or re.search(r"(MB|KB|Seconds)$", name)
    return _UNIT_WORDS[found[1].casefold()] if found and kind == "D" else ""
