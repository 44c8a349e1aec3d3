"""What release 0.5.0 wrote about nodes."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from clussvc.migrations.sentences.sentence import Read, Wording
from clussvc.model.records import Record

SENTENCES: Final[Mapping[str, Sequence[Wording]]] = {}
EVENTS: Final[Mapping[str, Callable[[Record, Read], Record]]] = {}
