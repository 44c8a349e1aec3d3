"""Released formats must not change: what each functional level accepts, and what a hot restart hands over."""

from __future__ import annotations

import typing
from pathlib import Path

import pytest
from msgspec.inspect import type_info

from clussvc.model.config import Config
from clussvc.model.levels import FORMAT_OF_LEVEL, LEVEL_MAX, LEVEL_MIN
from clussvc.model.monitor_messages import SERVING_LEVEL, MonitorCommand, MonitorReport, ServingChanged
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.tags import tag_of
from clussvc.plugin.monitor_link.protocol import Ping, Pong
from clussvc.service.hot_restart import PROTOCOL_VERSION, Handover
from clussvc.state import format_versions
from tests.unit.formats.layout import lines_of, log_lines, optional_paths

HERE = Path(__file__).parent
RELEASED_LEVELS = (4,)
RELEASED_PROTOCOLS = ("1",)
PLACES = {
    "Config": Config,
    "Config.nodes.<value>": Node,
    "Config.groups.<value>": Group,
    "Config.resources.<value>": Resource,
    "Config.fence_devices.<value>": FenceDevice,
    "Config.networks.<value>": Network,
}


def _later_trait(path):
    """The new field of a property's declaration that the path leads to. test_traits.py checks that none is written."""
    return next((name for name in format_versions.NEW_TRAITS if f".private.<item>.{name}." in f"{path}."), None)


def is_declared_newer(line, level):
    """Whether format_versions.py keeps this out of what is written at that level."""
    path = line.partition(": ")[0]
    tag, field, *_ = *path.split("."), ""
    if trait := _later_trait(path):
        return format_versions.NEW_TRAITS[trait] > FORMAT_OF_LEVEL[level]
    if tag == "Config":
        later = (
            f"{at}.{name}." for at, cls in PLACES.items() for name in format_versions.LATER_FIELDS.get(tag_of(cls), ())
        )
        return f"{path}.".startswith(tuple(later))
    needed = (format_versions.NEW_UPDATES.get(tag, 0), format_versions.NEW_FIELDS.get(tag, {}).get(field, 0))
    return max(needed) > FORMAT_OF_LEVEL[level]


@pytest.mark.parametrize("level", RELEASED_LEVELS)
def test_a_released_level_accepts_what_its_release_did(level):
    pinned = set((HERE / f"level-{level}.txt").read_text().splitlines())
    today = log_lines(tag_of, level)
    # A field that a later release already has is no longer excused by being in LATER_FIELDS: that release writes it.
    released_fields = {line.partition(": ")[0] for line in pinned}

    assert sorted(pinned - today) == [], "A released tag, field, value or property cannot be renamed or removed."
    new = [
        line
        for line in sorted(today - pinned)
        if not is_declared_newer(line, level) or (line.startswith("Config") and _is_inside(line, released_fields))
    ]
    assert new == [], f"Nodes at level {level} would ignore or refuse this, and diverge. {how_to_add()}"


def test_nothing_is_added_while_the_newest_level_is_released():
    """Without a level to put it in, a new field or property would be written although it is declared as a later one."""
    if LEVEL_MAX in RELEASED_LEVELS:
        pinned = set((HERE / f"level-{LEVEL_MAX}.txt").read_text().splitlines())

        assert sorted(log_lines(tag_of, level=99) - pinned) == [], how_to_add()


def how_to_add():
    level = RELEASED_LEVELS[-1] + 1
    version = FORMAT_OF_LEVEL[level - 1] + 1
    opening = f"Open level {level} first: see 'Add a functional level' in CONTRIBUTING.md. " * (level > LEVEL_MAX)
    return (
        f"{opening}Give a property level={level}, and list an update or a field with format {version} in"
        " clussvc/state/format_versions.py."
    )


def _is_inside(line, released_fields):
    """Whether the line extends a value that the release stores, other than by a new field of a class that may grow."""
    path = line.partition(": ")[0]
    if _later_trait(path):
        return path in released_fields
    place = max((each for each in PLACES if path.startswith(f"{each}.")), key=len)
    field = f"{place}.{path.removeprefix(f'{place}.').partition('.')[0]}"
    return any(f"{each}.".startswith(f"{field}.") for each in released_fields)


def test_every_level_but_the_newest_is_pinned():
    assert set(range(LEVEL_MIN, LEVEL_MAX)) <= set(RELEASED_LEVELS)


def test_the_protocol_version_changes_with_what_is_handed_over(rewrite):
    classes = (Handover, Ping, Pong, *typing.get_args(MonitorCommand), *typing.get_args(MonitorReport))
    if max(RELEASED_LEVELS) < SERVING_LEVEL:  # Monitors send it only at a level at which no released service runs.
        classes = tuple(cls for cls in classes if cls is not ServingChanged)
    today = sorted({line for cls in classes for line in lines_of(tag_of(cls), cls)})
    pinned = HERE / f"handover-{PROTOCOL_VERSION}.txt"
    if rewrite and PROTOCOL_VERSION not in RELEASED_PROTOCOLS:
        pinned.write_text("\n".join(today) + "\n")

    released = pinned.read_text().splitlines()
    # Each side ignores a field that it does not know, and uses the default of one that is missing.
    optional = {path for cls in classes for path in optional_paths(tag_of(cls), type_info(cls))}
    added = {path for path in optional if not any(line.startswith((f"{path}.", f"{path}:")) for line in released)}
    prefixes = tuple(f"{path}{sign}" for path in added for sign in ".:")

    assert [line for line in today if not line.startswith(prefixes)] == released, (
        "Monitors of another release would misread this. If this version was released, raise PROTOCOL_VERSION in"
        " clussvc/service/hot_restart.py. Then run this test with --rewrite."
    )
