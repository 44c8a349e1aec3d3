"""Reads the frozen journals. ``generate.py`` has written them, with the results of release 0.5.0.

The file is compressed MessagePack. Entries, configurations without their types, and single types are stored once each,
and referred to by their position.
"""

from __future__ import annotations

import lzma
import os
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

import msgspec

from clussvc.model.config import Config
from clussvc.state.updates import Proposal
from clussvc.system import codec

FILE = Path(os.environ.get("CLUSSVC_JOURNALS") or Path(__file__).with_name("journals.xz"))


@dataclass(frozen=True)
class Entry:
    proposal: Proposal
    refusal: str
    """The code of the refusal; empty if the entry was accepted."""
    events: list[str]


@dataclass(frozen=True)
class Journal:
    name: str
    entries: list[Entry]
    states: dict[int, Config]
    """Some configurations, by the number of entries that lead to them. The final one is among them."""
    raised: Config
    """The configuration after 0.5.0 has registered its types and raised the level to 4."""

    @property
    def final(self) -> Config:
        return self.states[len(self.entries)]


@cache
def journals() -> list[Journal]:
    return list(_read(msgspec.msgpack.decode(lzma.decompress(FILE.read_bytes()))))


def _read(stored) -> Iterator[Journal]:
    proposal_at = cache(lambda position: codec.decode_proposal(stored["blobs"][position]))
    config_at = cache(lambda position: codec.decode_config(stored["blobs"][position]))

    def state(positions):
        config, *parts = map(config_at, positions)
        return replace(config, types={key: known for part in parts for key, known in part.types.items()})

    for journal in stored["journals"]:
        yield Journal(
            name=journal["name"],
            entries=[Entry(proposal_at(position), code, events) for position, code, events in journal["entries"]],
            states={count: state(positions) for count, positions in journal["states"].items()},
            raised=state(journal["raised"]),
        )
