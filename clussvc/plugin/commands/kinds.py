"""The kinds of values that commands take. Each has one parser, which all front ends use."""

from __future__ import annotations

import re
from typing import Any, Final

from clussvc.api.support.arguments import Assigned
from clussvc.model.user_input import units
from clussvc.plugin.commands.lists import split_list


class Word:
    """A text that must not be empty, since that is usually an unset shell variable.

    ``name`` is shown in the help, and tells :mod:`cluster_cli.completion` what to offer.
    """

    choices: tuple[str, ...] = ()

    def __init__(self, name: str) -> None:
        self.name = name

    def convert(self, text: str) -> Any:
        """Return the value. Raises ValueError with the problem."""
        if not text.strip():
            raise ValueError("it is empty")
        return text


class Anything(Word):
    """A text that may be empty."""

    def convert(self, text: str) -> str:
        return text


class Choice(Word):
    """One of a few words."""

    def __init__(self, *choices: str) -> None:
        super().__init__("|".join(choices))
        self.choices = choices

    def convert(self, text: str) -> str:
        if text not in self.choices:
            raise ValueError(f"{text!r} is not one of {', '.join(self.choices)}")
        return text


class Number(Word):
    """A whole number within limits."""

    def __init__(self, name: str, minimum: int = 0, maximum: int = 10**18) -> None:
        super().__init__(name)
        self._minimum, self._maximum = minimum, maximum

    def convert(self, text: str) -> int:
        if not text.isdecimal() or len(text) > 20:
            raise ValueError(f"{text!r} is not a number")
        if not self._minimum <= int(text) <= self._maximum:
            raise ValueError(f"{text} is outside {self._minimum} to {self._maximum}")
        return int(text)


class Amount(Word):
    """A duration or a size, which is converted to a whole number of ``unit``."""

    def __init__(self, name: str, unit: str, minimum: int = 1, maximum: int = units.DWORD_MAX) -> None:
        super().__init__(name)
        self.unit, self._minimum, self._maximum = unit, minimum, maximum

    def convert(self, text: str) -> int:
        number = units.parse(text, self.unit)
        if not self._minimum <= number <= self._maximum:
            limits = " to ".join(units.rounded(limit, self.unit) for limit in (self._minimum, self._maximum))
            raise ValueError(f"{text!r} is outside {limits}")
        return number


class Time(Word):
    """A date and time, a time of day, or an age. It is converted to milliseconds since 1970."""

    def convert(self, text: str) -> int:
        import time
        from datetime import UTC, datetime

        text = text.strip()
        if units.is_duration(text) and not text.startswith("-"):
            return time.time_ns() // 1_000_000 - units.parse(text, "ms")
        try:
            if re.match(r"[0-9]{1,2}:", text):  # A time of day means its most recent occurrence.
                today = datetime.fromisoformat(f"{datetime.now(UTC):%Y-%m-%d} {'0' * (text[1] == ':')}{text}")
                at_s, now_s = (today if today.tzinfo else today.replace(tzinfo=UTC)).timestamp(), time.time()
                return round(1_000 * (now_s - (now_s - at_s) % 86_400))
            parsed = datetime.fromisoformat(text)
            return int((parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp() * 1_000)
        except (ValueError, OverflowError) as error:
            remedy = "write 2026-12-31, '2026-12-31 23:59' (UTC), or an age such as 90m, 12h or 7d"
            raise ValueError(f"{text!r} is not a time; {remedy}") from error


class LocalFile(Word):
    """A file or directory that the command itself reads or writes. The web console uploads or downloads it."""


class NodePath(Word):
    """An absolute path on the nodes."""

    def convert(self, text: str) -> str:
        if not (text.startswith("/") and text.isprintable()):
            raise ValueError("give an absolute path")
        return text


class Setting(Word):
    """``NAME=VALUE``. The value is literal, without the quotes and formats of cluster.exe except ``:security``."""

    def convert(self, text: str) -> Assigned:
        name, equals, value = text.partition("=")
        if not name.strip() or not equals:
            # The word may be a part of a secret that the shell has split, so it is not quoted.
            raise ValueError("each must have the form NAME=VALUE; quote values that contain spaces")
        if edit := re.fullmatch(r"(.*,\s*(?:grant|deny|set|revoke)\b.*):security", value, re.IGNORECASE):
            return Assigned(name=name.strip(), text=edit[1], parts=split_list(edit[1]), format="security")
        return Assigned(name=name.strip(), text=value, parts=split_list(value))


GROUP: Final = Word("group")
RESOURCE: Final = Word("resource")
NODE: Final = Word("node")
NETWORK: Final = Word("network")
DEVICE: Final = Word("device")
TYPE: Final = Word("type")
TEMPLATE: Final = Word("template")
FILE: Final = LocalFile("file")
LOCATION: Final = Word("file")
"""A path or URL that is only passed to the service."""
TEXT: Final = Word("text")
PORT: Final = Number("port", 1, 65_535)
"""A TCP or UDP port, for the commands of plug-ins."""
PROPERTY: Final = Word("property")
TIME: Final = Time("time")
SETTING: Final = Setting("name=value")
SECONDS: Final = Amount("duration", "s")
