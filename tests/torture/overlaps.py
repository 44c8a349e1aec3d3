"""Overlap checker: detects a resource that was online twice (split brain), from the lines that its instances wrote.

All instances write to one file. SIGKILL leaves no final line, so an instance is known to have been online from its
first line to its last. Two instances of a resource overlap if a line of one lies between two lines of the other. The
order in the file counts, not the timestamps.

**Paused machines.** When a whole machine is paused, like a virtual machine, its resources are paused too, and the other
nodes take over as they must. When the machine resumes, all its processes resume together, so a resource may write a
line before its monitor's deadman has terminated it. No cluster can prevent that without fencing, and none is configured
here. Lines that an instance writes within RESUME_GRACE_NS after a pause made by the harness are therefore counted
separately and are not overlaps. Later lines are checked normally, as are all lines from machines that were not paused,
however slow they are. If only the service was frozen, its monitors still run, and there is no grace period.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

RESUME_GRACE_NS: Final = 2_000_000_000
"""How long an instance may still write after its machine resumes. It is several release budgets of ``lan``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause:
    """An interval in which a whole machine was paused, in CLOCK_BOOTTIME nanoseconds."""

    node: str
    from_ns: int
    to_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Line:
    """One line that a recorder wrote."""

    name: str
    node: str
    instance: str
    word: str
    at_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Overlap:
    """Two instances of one resource that were online at the same time. ``at_line`` is a line number in the file."""

    name: str
    first: str
    second: str
    at_line: int
    for_ms: int
    """The time from the first line of the later instance to the last line of the one that ended first."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OverlapVerdict:
    """The result of the overlap check."""

    lines: int
    instances: int
    after_resume: int
    """The number of lines written just after a machine resumed, while another instance may have been online."""
    overlaps: tuple[Overlap, ...]


@dataclass(slots=True)
class _Instance:
    """The first and last lines seen so far of one instance."""

    instance: str
    first_line: int
    first_ns: int
    last_line: int
    last_ns: int


def read_lines(path: Path) -> list[Line]:
    """Read all lines of the file. Raises ValueError for a malformed line."""
    lines = []
    for number, text in enumerate(path.read_text().splitlines(), 1) if path.exists() else ():
        fields = text.split()
        if len(fields) != 5:
            raise ValueError(f"{path}, line {number}: {text!r} was not written in one piece")
        name, node, instance, word, at_ns = fields
        lines.append(Line(name=name, node=node, instance=instance, word=word, at_ns=int(at_ns)))
    return lines


def check_overlaps(lines: Sequence[Line], pauses: Iterable[Pause] = ()) -> OverlapVerdict:
    """Check all resources in the file for overlaps."""
    by_node: dict[str, list[Pause]] = {}
    for pause in pauses:
        by_node.setdefault(pause.node, []).append(pause)
    instances_seen: dict[str, dict[str, _Instance]] = {}
    after_resume = 0
    for position, line in enumerate(lines, 1):
        known = instances_seen.setdefault(line.name, {})
        seen = known.get(line.instance)
        if seen is None:
            known[line.instance] = _Instance(line.instance, position, line.at_ns, position, line.at_ns)
        elif any(
            pause.from_ns >= seen.first_ns and _in_resume_grace(pause, line) for pause in by_node.get(line.node, ())
        ):
            after_resume += 1
        else:
            seen.last_line, seen.last_ns = position, line.at_ns
    found = [overlap for name, known in instances_seen.items() for overlap in _overlaps_of(name, list(known.values()))]
    count = sum(map(len, instances_seen.values()))
    return OverlapVerdict(lines=len(lines), instances=count, after_resume=after_resume, overlaps=tuple(found))


def _in_resume_grace(pause: Pause, line: Line) -> bool:
    return pause.from_ns <= line.at_ns <= pause.to_ns + RESUME_GRACE_NS


def _overlaps_of(name: str, instances_seen: list[_Instance]) -> list[Overlap]:
    """Compare each instance, in order of first line, with the earlier instance that ends last."""
    found = []
    longest: _Instance | None = None
    for seen in sorted(instances_seen, key=lambda each: each.first_line):
        if longest is not None and seen.first_line < longest.last_line:
            until_ns = min(seen.last_ns, longest.last_ns)
            found.append(
                Overlap(
                    name=name,
                    first=longest.instance,
                    second=seen.instance,
                    at_line=seen.first_line,
                    for_ms=max(0, until_ns - seen.first_ns) // 1_000_000,
                )
            )
        if longest is None or seen.last_line > longest.last_line:
            longest = seen
    return found
