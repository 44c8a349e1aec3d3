"""Pictures as SVG: what stands on what, which node is on which network, who has which disk.

They have classes and no colours, which come from the style of the page around them.
"""

from __future__ import annotations

import graphlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from html import escape
from typing import Any, Final

from clussvc.model.text import harmless

WIDTH, HEIGHT, APART = 200, 48, 28
ROW_MAX: Final = 5
LETTERS_MAX: Final = 24
TONES: Final = {"Online": "good", "Up": "good", "Failed": "bad", "Down": "bad", "Offline": "idle", "": "idle"}

Rows = Sequence[Mapping[str, Any]]


@dataclass(frozen=True, slots=True)
class Box:
    """It is drawn above those on which it stands, with a line to each."""

    name: str
    remark: str
    state: str
    upon: Sequence[object] = ()


def dependencies(resources: Rows) -> str:
    """Of the lines of ``Insight.dependencies``."""
    return drawn({each["name"]: Box(each["name"], each["type"], each["state"], each["needs"]) for each in resources})


def networks(interfaces: Rows) -> str:
    """Of the lines of ``NetInterface.status``."""
    boxes: dict[object, Box] = {each["network"]: Box(each["network"], "network", "") for each in interfaces}
    for number, each in enumerate(sorted(interfaces, key=lambda each: str(each["network"]))):
        boxes[number] = Box(each["node"], each["address"], each["state"], [each["network"]])
    return drawn(boxes)


def disks(resources: Rows) -> str:
    """Of the lines of ``Insight.dependencies``."""
    boxes: dict[object, Box] = {}
    for number, each in enumerate(one for one in resources if one["disks"]):
        boxes |= {disk: Box(disk.rpartition("/")[2], "disk", "") for disk in each["disks"]}
        boxes[number] = Box(each["name"], f"on {each['node']}", each["state"], each["disks"])
    return drawn(boxes)


def drawn(boxes: Mapping[Any, Box]) -> str:
    """Empty if there are none."""
    if not boxes:
        return ""
    places = _places(boxes)
    shapes, words = list[str](), []
    for key, box in boxes.items():
        x, y = places[key]
        for other_x, other_y in (places[each] for each in box.upon):
            start, end, middle = x + WIDTH // 2, other_x + WIDTH // 2, other_y - APART // 2
            shapes.insert(0, f'<path d="M{start} {y + HEIGHT}C{start} {middle} {end} {middle} {end} {other_y}"/>')
        remark = ", ".join(filter(None, (box.state, box.remark)))
        below = " and ".join(boxes[each].name for each in box.upon)
        words.append(f"{box.name} ({remark})" + (f" needs {below}" if below else ""))
        shapes.append(
            f'<g class="{TONES.get(box.state, "busy")}" transform="translate({x} {y})"><title>{text(words[-1])}</title>'
            f'<rect width="{WIDTH}" height="{HEIGHT}" rx="8"/><text x="12" y="20">{_short(box.name, 0)}</text>'
            f'<text class="remark" x="12" y="38">{_short(remark, 5)}</text></g>'
        )
    width, height = max(x for x, _ in places.values()) + WIDTH + 2, max(y for _, y in places.values()) + HEIGHT + 2
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="drawing" role="img" aria-label="{text("; ".join(words))}"'
        f' width="{width}" height="{height}" viewBox="-1 -1 {width} {height}">{"".join(shapes)}</svg>'
    )


def _places(boxes: Mapping[Any, Box]) -> dict[Any, tuple[int, int]]:
    floors: dict[Any, int] = {}
    for key in graphlib.TopologicalSorter({key: box.upon for key, box in boxes.items()}).static_order():
        floors[key] = 1 + max((floors[each] for each in boxes[key].upon), default=0)
    widest, rows = min(max(Counter(floors.values()).values()), ROW_MAX), []
    for floor in sorted(set(floors.values()), reverse=True):
        there = [key for key in boxes if floors[key] == floor]
        rows += [there[at : at + ROW_MAX] for at in range(0, len(there), ROW_MAX)]
    return {
        key: ((2 * column + widest - len(row)) * (WIDTH + APART) // 2, line * (HEIGHT + APART))
        for line, row in enumerate(rows)
        for column, key in enumerate(row)
    }


def _short(words: str, more: int) -> str:
    return text(words if len(words) <= LETTERS_MAX + more else f"{words[: LETTERS_MAX + more - 1]}…")


def text(words: str) -> str:
    """Whatever somebody has written, within markup."""
    return escape(harmless(words))
