"""SVG diagrams of resource dependencies, networks and disks.

They use CSS classes instead of colours; the surrounding page supplies the style.
"""

from __future__ import annotations

import graphlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from html import escape
from typing import Any, Final

from clussvc.model.resources.traits import DISK_KIND
from clussvc.model.user_input.text import sanitize

WIDTH, HEIGHT, GAP = 200, 48, 28
ROW_MAX: Final = 5
CHARACTERS_MAX: Final = 24
TONES: Final = {
    "Online": "good", "Up": "good", "Failed": "bad", "Down": "bad", "Offline": "idle", "Unknown": "idle", "": "idle",
}  # fmt: skip

Rows = Sequence[Mapping[str, Any]]


@dataclass(frozen=True, slots=True)
class Box:
    """A box in a diagram. It is drawn above the boxes that it depends on, with a line to each."""

    name: str
    caption: str
    state: str
    depends_on: Sequence[object] = ()


def dependencies(resources: Rows) -> str:
    """Draw the dependencies, from the rows of ``Insight.dependencies``."""
    return to_svg({each["name"]: Box(each["name"], each["type"], each["state"], each["needs"]) for each in resources})


def networks(interfaces: Rows) -> str:
    """Draw the networks and their nodes, from the rows of ``NetInterface.status``."""
    boxes: dict[object, Box] = {each["network"]: Box(each["network"], "network", "") for each in interfaces}
    for number, each in enumerate(sorted(interfaces, key=lambda each: str(each["network"]))):
        boxes[number] = Box(each["node"], each["address"], each["state"], [each["network"]])
    return to_svg(boxes)


def disks(resources: Rows) -> str:
    """Draw the disks and their resources, from the rows of ``Insight.dependencies``."""
    boxes: dict[object, Box] = {}
    for number, each in enumerate(one for one in resources if one["disks"]):
        # A Physical Disk claims its one disk twice: by its path, and then by the UUID of its file system.
        own = each["disks"][:1] if each["type"] == DISK_KIND else each["disks"]
        boxes |= {disk: Box(disk.rpartition("/")[2], "disk", "") for disk in own}
        boxes[number] = Box(each["name"], f"on {each['node']}", each["state"], own)
    return to_svg(boxes)


def to_svg(boxes: Mapping[Any, Box]) -> str:
    """Render boxes as SVG; an empty string if there are none."""
    if not boxes:
        return ""
    positions = _positions(boxes)
    shapes, label = list[str](), []
    for key, box in boxes.items():
        x, y = positions[key]
        for other_x, other_y in (positions[each] for each in box.depends_on):
            start, end, middle = x + WIDTH // 2, other_x + WIDTH // 2, other_y - GAP // 2
            shapes.insert(0, f'<path d="M{start} {y + HEIGHT}C{start} {middle} {end} {middle} {end} {other_y}"/>')
        remark = ", ".join(filter(None, (box.state, box.caption)))
        below = " and ".join(boxes[each].name for each in box.depends_on)
        label.append(f"{box.name} ({remark})" + (f" needs {below}" if below else ""))
        shapes.append(
            f'<g class="{TONES.get(box.state, "busy")}" transform="translate({x} {y})"><title>{text(label[-1])}</title>'
            f'<rect width="{WIDTH}" height="{HEIGHT}" rx="8"/><text x="12" y="20">{_short(box.name, 0)}</text>'
            f'<text class="remark" x="12" y="38">{_short(remark, 5)}</text></g>'
        )
    width, height = (
        max(x for x, _ in positions.values()) + WIDTH + 2,
        max(y for _, y in positions.values()) + HEIGHT + 2,
    )
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="drawing" role="img" aria-label="{text("; ".join(label))}"'
        f' width="{width}" height="{height}" viewBox="-1 -1 {width} {height}">{"".join(shapes)}</svg>'
    )


def _positions(boxes: Mapping[Any, Box]) -> dict[Any, tuple[int, int]]:
    layers: dict[Any, int] = {}
    for key in graphlib.TopologicalSorter({key: box.depends_on for key, box in boxes.items()}).static_order():
        layers[key] = 1 + max((layers[each] for each in boxes[key].depends_on), default=0)
    widest, rows = min(max(Counter(layers.values()).values()), ROW_MAX), []
    for layer in sorted(set(layers.values()), reverse=True):
        there = [key for key in boxes if layers[key] == layer]
        rows += [there[at : at + ROW_MAX] for at in range(0, len(there), ROW_MAX)]
    return {
        key: ((2 * column + widest - len(row)) * (WIDTH + GAP) // 2, line * (HEIGHT + GAP))
        for line, row in enumerate(rows)
        for column, key in enumerate(row)
    }


def _short(label: str, more: int) -> str:
    return text(label if len(label) <= CHARACTERS_MAX + more else f"{label[: CHARACTERS_MAX + more - 1]}…")


def text(label: str) -> str:
    """Escape user-supplied text for HTML or SVG."""
    return escape(sanitize(label))
