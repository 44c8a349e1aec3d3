"""The note ``forced.json``: a forced quorum that is not in the event history yet."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from clussvc.setup.node_config import NodeConfig
from clussvc.system.files import write_atomically


@dataclass(frozen=True, slots=True, kw_only=True)
class ForcedNote:
    """The generation of the log that was begun by force, and the names of its first voters."""

    generation: int
    nodes: tuple[str, ...]
    own_index: int = 0
    """The index at which that log begins, if it continues this node's own state."""


def write_note(file: NodeConfig, note: ForcedNote) -> None:
    """Write the note durably."""
    write_atomically(_path(file), json.dumps(asdict(note)).encode(), mode=0o600)


def read_note(file: NodeConfig) -> ForcedNote | None:
    """Return the note, or None if it is missing or damaged."""
    try:
        content = json.loads(_path(file).read_bytes())
        nodes = tuple(map(str, content["nodes"]))
        return ForcedNote(generation=int(content["generation"]), nodes=nodes, own_index=int(content["own_index"]))
    except OSError, ValueError, KeyError, TypeError:
        return None


def remove_note(file: NodeConfig) -> None:
    """Remove the note. Raises OSError."""
    _path(file).unlink(missing_ok=True)


def _path(file: NodeConfig) -> Path:
    return file.data / "forced.json"
