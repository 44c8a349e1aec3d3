"""The conversion of common properties between the values that users give and see, and those that are stored.

DWORDs need care. MSCS shows -1 as 4294967295 (0xffffffff) and uses it for "unset", "never" or "no window". Both
spellings are accepted as input, and 4294967295 is displayed. The field holds the value natural to its type: None for an
unset interval, -1 for no window.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from clussvc.model.messages import Listed, Message
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import AUTOMATIC_DELAY
from clussvc.model.properties.common import PropertyDef
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.settings import PROFILE_CHOICES, PROPERTY_BYTES_MAX, Timing, parse_profile
from clussvc.model.user_input.units import DWORD_MAX, FLAGS

StoredValue = int | bool | str | tuple[str, ...] | Timing | None
"""The value of a common property as the configuration stores it."""

_UNIT_NAMES = {"ms": " milliseconds", "s": " seconds", "min": " minutes", "h": " hours"}
_FLAG_WORDS = {word: str(number) for word, number in (FLAGS | {"0": 0, "1": 1}).items()}
_NUMBER = re.compile(r"[+-]?(?:0[xX][0-9a-fA-F]{1,16}|[0-9]{1,20})")


@dataclass(frozen=True, slots=True, kw_only=True)
class BadValue:
    """Why a value is invalid, as a clause that ends a sentence."""

    reason: str


def convert(definition: PropertyDef, value: PropertyValue) -> StoredValue | BadValue:
    """Convert ``value`` to its stored form, or return why it is invalid.

    A number may be given as decimal or 0x text, and -1 equals 4294967295. A single string is accepted as a list of one.
    """
    if definition.kind == "D":
        return _convert_number(definition, value)
    if definition.form == "delay":
        return _convert_delay(definition, value)
    if definition.form == "auto-flag":
        value = _FLAG_WORDS.get(str(value).strip().lower(), value)
    if definition.kind == "M":
        values = (value,) if isinstance(value, str) and value else value
        if values == "":
            return ()
        if not isinstance(values, tuple) or not all(isinstance(item, str) for item in values):
            return BadValue(reason=Message("{value!r} is not a list of strings", value=value))
        for path in values if definition.form == "paths" else ():
            if not path.startswith("/") or min(path) < " ":
                return BadValue(reason=f"{path!r} is not an absolute path")
        return values if bytes_of(values) <= PROPERTY_BYTES_MAX else too_long()
    if not isinstance(value, str):
        return BadValue(reason=Message("{value!r} is not a string", value=value))
    if bytes_of(value) > PROPERTY_BYTES_MAX:
        return too_long()
    if definition.form == "profile":
        return convert_profile(value)
    if definition.choices:
        chosen = value.strip().lower()
        if chosen in definition.choices:
            return chosen
        words = Listed(definition.choice_words.values())
        return BadValue(reason=Message("{value!r} is not one of {choices}", value=value, choices=words))
    return value


def convert_profile(value: str) -> Timing | BadValue:
    """Return the timing for a value of TimingProfile, or why the value is invalid."""
    return parse_profile(value) or BadValue(
        reason=Message("{value!r} is not one of {choices}", value=value, choices=PROFILE_CHOICES)
    )


def _convert_number(definition: PropertyDef, value: PropertyValue) -> StoredValue | BadValue:
    number = as_number(value)
    if number is None:
        return BadValue(reason=f"{value!r} is not a number such as 10 or 0xa")
    if not -(2**31) <= number <= DWORD_MAX:
        return BadValue(reason=f"{number} does not fit into 32 bits")
    if definition.form == "signed":
        number = number - 2**32 if number >= 2**31 else number
    elif number < -1:
        return _outside_range(definition, number)
    else:
        number %= 2**32
    if definition.form == "optional" and number == DWORD_MAX:
        return None
    if not definition.minimum <= number <= definition.maximum and number not in definition.also:
        return _outside_range(definition, number)
    return bool(number) if definition.form == "flag" else number


def _outside_range(definition: PropertyDef, number: int) -> BadValue:
    unit = _UNIT_NAMES.get(definition.quantity.unit, "")
    allowed = _range_of(definition)
    return BadValue(reason=Message("{number} is outside {allowed}{unit}", number=number, allowed=allowed, unit=unit))


def _convert_delay(definition: PropertyDef, value: PropertyValue) -> int | BadValue:
    word = value.strip().lower() if isinstance(value, str) else ""
    if word == "auto":
        return AUTOMATIC_DELAY
    if word == "measured":
        return MEASURED_DELAY
    seconds = as_number(value.strip().removesuffix("s") if isinstance(value, str) else value)
    if seconds is None or not 0 <= seconds <= definition.maximum:
        return BadValue(
            reason=f"{value!r} is not measured, auto or a whole number of seconds from 0..{definition.maximum}"
        )
    return seconds


def as_number(value: PropertyValue) -> int | None:
    """Return the number given as an int or as decimal or 0x text, or None if the value is not a number."""
    if isinstance(value, int):
        return int(value)
    if not isinstance(value, str) or not _NUMBER.fullmatch(value.strip()):
        return None
    text = value.strip().lower()
    return int(text, 16) if "x" in text else int(text, 10)


def _range_of(definition: PropertyDef) -> str:
    if definition.quantity.words:
        return f"{definition.minimum}..{definition.maximum}: {definition.quantity.listed_words}"
    unset = ", or -1" if definition.form == "optional" else ""
    also = "".join(f", or {number}" for number in definition.also)
    return f"{definition.minimum}..{definition.maximum}{also}{unset}"


def too_long(bytes_max: int = PROPERTY_BYTES_MAX) -> BadValue:
    return BadValue(reason=f"the value is longer than {bytes_max} bytes")


def bytes_of(value: PropertyValue) -> int:
    if isinstance(value, int):
        return 8
    texts = (value,) if isinstance(value, str) else value
    return sum(len(text.encode("utf-8", "surrogatepass")) + 1 for text in texts)


def display_value(definition: PropertyDef, stored: StoredValue) -> PropertyValue:
    """Convert a stored value for display. Numbers are shown as DWORDs, so -1 and None become 4294967295."""
    if isinstance(stored, Timing):
        return stored.setting
    if definition.form == "delay":
        return "auto" if stored == AUTOMATIC_DELAY else "measured" if stored == MEASURED_DELAY else str(stored)
    if stored is None:
        return DWORD_MAX
    if isinstance(stored, int):
        return int(stored) % 2**32
    return stored
