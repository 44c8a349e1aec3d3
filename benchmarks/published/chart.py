"""The summary as a bar chart in SVG. It has its own background, so it is readable on light and dark pages."""

from __future__ import annotations

import math
from collections.abc import Iterator
from html import escape
from typing import Final

from benchmarks.published.markdown import Results, median_of
from benchmarks.published.summary import Comparison, comparisons, outage_label, product_label

TITLE: Final = "Median outage in seconds (shorter is better)"
WIDTH: Final = 820
MARGIN: Final = 16
AXIS_X: Final = 310
AXIS_WIDTH: Final = 400
LINE_HEIGHT: Final = 20
BAR_HEIGHT: Final = 14
TICK_S: Final = 10
OWN_COLOUR: Final = "#0b62c4"
PEER_COLOUR: Final = "#848d97"


def description(results: Results) -> str:
    """Return the chart in words, for readers who cannot see it."""
    sentences = ["Bar chart of median outages."]
    for comparison in comparisons(results):
        outages = "; ".join(f"{product} {outage_label(rows)}" for product, rows in comparison.trials.items())
        sentences.append(f"{comparison.label}: {outages}.")
    return " ".join(sentences)


def _text(x: float, y: int, text: str, *, anchor: str = "start", weight: str = "normal") -> str:
    return f'<text x="{x:.1f}" y="{y}" text-anchor="{anchor}" font-weight="{weight}">{escape(text)}</text>'


def _bars(results: Results, comparison: Comparison, y: int, axis_s: int) -> Iterator[str]:
    yield _text(MARGIN, y, comparison.label, weight="bold")
    for product, rows in comparison.trials.items():
        y += LINE_HEIGHT
        length = AXIS_WIDTH * median_of(rows) / axis_s if rows else 0
        colour = OWN_COLOUR if product == "clussvc" else PEER_COLOUR
        yield _text(AXIS_X - 8, y, product_label(results, product), anchor="end")
        yield f'<rect x="{AXIS_X}" y="{y - 12}" width="{length:.1f}" height="{BAR_HEIGHT}" fill="{colour}"/>'
        yield _text(AXIS_X + length + 6, y, outage_label(rows))


def _axis(y: int, axis_s: int) -> Iterator[str]:
    yield f'<path d="M{AXIS_X} {y}h{AXIS_WIDTH}" stroke="{PEER_COLOUR}"/>'
    for tick_s in range(0, axis_s + 1, TICK_S):
        x = AXIS_X + AXIS_WIDTH * tick_s / axis_s
        yield f'<path d="M{x:.1f} {y}v5" stroke="{PEER_COLOUR}"/>'
        yield _text(x, y + LINE_HEIGHT, f"{tick_s} s", anchor="middle")


def svg(results: Results) -> str:
    """Return the chart. All bars share one linear axis that starts at zero."""
    compared = comparisons(results)
    outages_s = [median_of(rows) for comparison in compared for rows in comparison.trials.values() if rows]
    axis_s = TICK_S * math.ceil(max([TICK_S, *outages_s]) / TICK_S)
    elements = [_text(WIDTH / 2, MARGIN + 10, TITLE, anchor="middle", weight="bold")]
    y = MARGIN + 2 * LINE_HEIGHT
    for comparison in compared:
        elements += _bars(results, comparison, y, axis_s)
        y += LINE_HEIGHT * (len(comparison.trials) + 1) + 10
    elements += _axis(y - MARGIN, axis_s)
    height = y + LINE_HEIGHT
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"',
        ' role="img" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">',
        f"<title>{TITLE}</title>",
        f"<desc>{escape(description(results))}</desc>",
        f'<rect width="{WIDTH}" height="{height}" rx="8" fill="#f6f8fa"/>',
    )
    return "\n".join([*head, *elements, "</svg>\n"])
