"""Durations and sizes with units, and the declarations that say which properties have them."""

from dataclasses import replace

import pytest

from clussvc.model.properties.common import PROPERTIES, QUANTITIES
from clussvc.model.properties.settings import SETTINGS
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration
from clussvc.model.user_input import pacemaker_durations, units
from clussvc.resources.catalogue import built_in_declarations


@pytest.mark.parametrize(
    ("text", "unit", "number"),
    [
        ("15min", "ms", 900_000),
        ("15m", "s", 900),
        ("1h 30min", "min", 90),
        ("0.1s", "ms", 100),
        ("250", "ms", 250),
        ("-5h", "min", -300),
        ("1.5GiB", "MiB", 1_536),
        ("512m", "KiB", 524_288),
    ],
)
def test_parsing(text, unit, number):
    assert number == units.parse(text, unit)


@pytest.mark.parametrize("text", ["", "s", "soon", "5GiB", "1500ms", "1.5", "1h30", "1e3s", "٣s", "9" * 5_000 + "s"])
def test_bad_seconds_are_refused(text):
    with pytest.raises(ValueError, match="is not a"):
        units.parse(text, "s")


def test_what_is_shown_can_be_typed():
    for quantity in {*QUANTITIES.values(), *(setting.quantity for setting in SETTINGS["cluster"].values())}:
        for number in (0, 1, 90, 1_024, 1_500, 900_000, 86_400_000, 2**32 - 300, units.DWORD_MAX):
            shown = quantity.shown(number)
            assert "4294967295" not in shown
            assert number == int(quantity.stored(shown)) % 2**32, (quantity, shown)


def test_rounding():
    assert ["0s", "59s", "1.5min", "23h"] == [units.rounded(each, "s") for each in (0, 59, 90, 83_000)]
    assert "16MiB" == units.rounded(16_800_000, "B")


def test_units_of_common_properties_match_the_fields_that_store_them():
    for known in (each for kind in PROPERTIES.values() for each in kind):
        suffix, quantity = known.attribute.rpartition("_")[2], known.quantity
        is_hour_of_day = known.name.startswith("FailbackWindow")
        assert (suffix if suffix in ("ms", "s", "min", "h") and not is_hour_of_day else "") == quantity.unit, known.name
        assert quantity.unset or known.default != units.DWORD_MAX, known.name


def test_built_in_types_declare_the_units_of_their_durations_and_sizes():
    found = {
        each.name: info.unit_of(each) for info in built_in_declarations() for each in info.private if each.kind == "D"
    }
    measured = ("Interval", "Timeout", "Period", "Time", "TimeLimit", "TTL", "Seconds", "Lag", "MB", "StartDelay")
    measured += ("MemoryLimit", "StopLimit", "Size")

    assert ("s", "ms", "MiB") == (found["LeaseTime"], found["AliveMsgPeriod"], found["MemoryMB"])
    assert {name for name in found if name.endswith(measured)} == {name for name, unit in found.items() if unit}


def test_declared_units_agree_with_the_descriptions_from_which_earlier_clients_guess_them():
    guessed = {
        (info.name, known.name): units.guessed(known.name, known.kind, known.doc)
        for info in built_in_declarations()
        for known in info.private
    }

    assert guessed == {
        (info.name, known.name): known.unit for info in built_in_declarations() for known in info.private
    }


def test_a_unit_is_guessed_only_if_none_is_declared():
    known = PropertyInfo(name="Wait", kind="D", doc="Seconds to wait.")
    row = {"name": known.name, "kind": known.kind, "doc": known.doc}
    built_in = TypeDeclaration(name="Generic Application", description="", private=(known,))

    assert ("", "s") == (built_in.unit_of(known), replace(built_in, package="other").unit_of(known))
    assert "ms" == units.declared(row | {"unit": "ms"}).unit


@pytest.mark.parametrize(
    ("text", "expected_ms"),
    [("90", 90_000), (" 1HR", 3_600_000), ("2 min", 120_000), ("P1WT2M", 604_920_000), ("1h30min", None), ("P", None)],
)
def test_pacemakers_notation(text, expected_ms):
    assert expected_ms == pacemaker_durations.duration_ms(text)
