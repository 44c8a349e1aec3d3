"""The state of a run as JSON. An upgrade passes a run between releases, so the previous one must know these keys.

If the names of the groups do not fit, their lists are null, and ``packed`` has a digest of each name and a bitmap for
each list.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from clussvc.api.engine.rolling.state import RolloutState
from clussvc.api.engine.run import STATE_BYTES_MAX
from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.model.patching.packing import compress, decompress, size_of
from clussvc.rollouts.patching.operations.state import PatchState, Phase, Turn, obstacle_key

DIGEST_BYTES: Final = 6

Stored = dict[str, Any]
Pairs = list[tuple[str, str]]
"""Groups, each with a label: a node, the code of an obstacle, or nothing."""

_FLAGS: Final = {
    Phase.SKIPPED: {"skipped", "finished"},
    Phase.FINISHED: {"finished"},
    Phase.OUT_OF_SERVICE: {"drained", "tried"},
    Phase.DRAINING: {"drained"},
    Phase.RESUMED: {"tried"},
    Phase.CHECKING: set(),
}
"""The keys that are true in each phase. The first match counts."""


class _Shape(NamedTuple):
    """Converts one kind of JSON value with group names."""

    to_pairs: Callable[[Any], Pairs]
    from_pairs: Callable[[Pairs], Any]


def _split_key(key: str) -> tuple[str, str]:
    code, _, group = key.partition(" ")
    return group, code


_NAMES: Final = _Shape(lambda names: [(name, "") for name in names], lambda pairs: [name for name, _ in pairs])
_SHAPES: Final = {
    "excused": _NAMES,
    "sources": _NAMES,
    "returns": _NAMES,
    "groups": _NAMES,  # Inside the trial.
    "retry": _Shape(list, list),
    "failed": _Shape(list, list),
    "away": _Shape(lambda owners: list(owners.items()), dict),
    "accepted": _Shape(
        lambda keys: [_split_key(key) for key in keys],
        lambda pairs: [obstacle_key(code, group) for group, code in pairs],
    ),
}


def decode(stored: Stored, group_names: Callable[[], Iterable[str]]) -> PatchState:
    """Return the state that any release has stored. This consumes ``stored``."""
    if stored.get("packed"):
        _unpack(stored, group_names())
    # An empty text stands for "no" and "none".
    present = {key: value for key, value in stored.items() if value != ""}
    phase = next(phase for phase, flags in _FLAGS.items() if all(map(present.get, flags)))
    turn = replace(from_json(Turn, present), phase=phase)
    return replace(from_json(PatchState, present), turn=turn)


def encode(state: PatchState, previous: Mapping[str, Any]) -> Stored:
    """Return the stored form of the state. Keys of ``previous`` that others have written are kept."""
    own = to_json(state)
    turn = own.pop("turn")
    del own["broken"]
    if state.failed is None:
        del own["failed"]
    if state.turn.node:
        del turn["phase"]
        turn["job"] = turn["job"] or ""
        for flag in ("skipped", "drained", "tried", "finished"):
            turn[flag] = flag in _FLAGS[state.turn.phase]
        own |= turn
    stored = {**previous, **own}
    if "packed" in stored:
        stored["packed"] = ""
    if size_of(stored) + _room_for_broken(state) > STATE_BYTES_MAX:
        _pack(stored)
    return stored


def _room_for_broken(state: PatchState) -> int:
    """Return the bytes that the record of a group that fails its trial may need."""
    groups = state.trial.groups if state.trial else ()
    longest = max(groups, key=size_of, default="")
    return size_of(to_json(RolloutState(broken=(longest,))))


def _holder(stored: Stored, key: str) -> Stored:
    if key == "groups":
        return stored["trial"] or {}
    return stored


def _digest(name: str) -> str:
    return hashlib.blake2b(name.encode(), digest_size=DIGEST_BYTES).hexdigest()


def _pack(stored: Stored) -> None:
    positions: dict[str, int] = {}
    lists = {}
    for key, shape in _SHAPES.items():
        holder = _holder(stored, key)
        if not holder.get(key):
            continue
        bitmaps: dict[str, int] = defaultdict(int)
        for group, label in shape.to_pairs(holder[key]):
            position = positions.setdefault(group, len(positions))
            bitmaps[label] |= 1 << position
        lists[key] = {label: f"{bits:x}" for label, bits in bitmaps.items()}
        holder[key] = None
    stored["packed"] = compress({"digests": [_digest(group) for group in positions], "lists": lists})


def _unpack(stored: Stored, group_names: Iterable[str]) -> None:
    """Restore the lists, without the groups that no longer exist."""
    packed = decompress(stored["packed"])
    names = {_digest(name): name for name in ("", *group_names)}  # An obstacle may have no group.
    known = [(position, names[digest]) for position, digest in enumerate(packed["digests"]) if digest in names]
    for key, bitmaps in packed["lists"].items():
        pairs = []
        for label, bitmap in bitmaps.items():
            bits = int(bitmap, 16)
            pairs += [(name, label) for position, name in known if bits >> position & 1]
        _holder(stored, key)[key] = _SHAPES[key].from_pairs(pairs)
