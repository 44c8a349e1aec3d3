"""Reading what the owner before has left: its image of the configuration, and the log behind it, to the end."""

from __future__ import annotations

from typing import NoReturn

from clussvc.model.errors import ClusterError
from clussvc.quorum_disk import layout
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.layout import (
    BATCH_SECTORS_MAX,
    CHUNK_SECTORS,
    SECTOR_BYTES,
    LogDamaged,
    LogPlace,
    Superblock,
)
from clussvc.quorum_disk.messages import BY_FORCE, Read, Write
from clussvc.quorum_disk.tasks import Task


class LogReader:
    """Brings the history of this node up to the end of the log.

    Raises ClusterError(``quorum-damaged``) if that cannot be: a damaged log is never taken over. Raises Diverged
    if this node has applied other entries than the log has.
    """

    def __init__(self, block: Superblock, history: History) -> None:
        self._block = block
        self._history = history

    def read(self, place: LogPlace) -> Task:
        """Both, as far as this node lacks them."""
        yield from self._read_image(place)
        yield from self._replay(place)

    def _read_image(self, place: LogPlace) -> Task:
        if place.image_index < self._history.index:
            return
        start = layout.area_start(self._block, place.area)
        image = b""
        while len(image) < place.image_bytes:
            done = len(image) // SECTOR_BYTES
            count = min(CHUNK_SECTORS, place.log_start - done)
            image += yield Read(sector=start + done, count=count)
        image = image[: place.image_bytes]
        intact = layout.crc(image) == place.image_crc
        if intact:
            self._history.check_image(place.image_index, image)
        if place.image_index > self._history.index:
            if not intact:
                _damaged("the image of the configuration is damaged (its checksum differs)")
            self._history.restore(place.image_index, image)

    def _replay(self, place: LogPlace) -> Task:
        """Read the log to its end, and apply every entry that this node has not applied yet."""
        history = self._history
        start = layout.area_start(self._block, place.area) + place.log_start
        room = self._block.area_sectors - place.log_start
        position, index, data = 0, place.image_index, b""
        commands: list[bytes] = []
        doubtful = b""
        while True:
            found = layout.decode_batch(data, place, position)
            if isinstance(found, int):
                count = min(max(found, CHUNK_SECTORS), room - position)
                if count * SECTOR_BYTES <= len(data):
                    break
                data = yield Read(sector=start + position, count=count)
                continue
            if found is None:
                break
            if found.first_index != index + 1:
                _damaged(f"entry {found.first_index} follows entry {index}")
            commands += found.commands
            index += len(found.commands)
            if position + found.sectors > place.tail:
                doubtful += data[: found.sectors * SECTOR_BYTES]
            position += found.sectors
            data = data[found.sectors * SECTOR_BYTES :]
        yield from self._check_end(place, position, index)
        # What can be read need not be durable. Before anybody acts on the last entries they are written once more.
        first = position - len(doubtful) // SECTOR_BYTES
        for at in range(0, len(doubtful), CHUNK_SECTORS * SECTOR_BYTES):
            piece = doubtful[at : at + CHUNK_SECTORS * SECTOR_BYTES]
            yield Write(sector=start + first + at // SECTOR_BYTES, data=piece)
        for number, command in enumerate(commands, place.image_index + 1):
            history.check_entry(number, command)
            if number > history.index and not history.retired:
                history.apply(number, command)

    def _check_end(self, place: LogPlace, position: int, index: int) -> Task:
        """Whether the log ends where no more of it can be read, which is behind the entry ``index``."""
        start = layout.area_start(self._block, place.area) + place.log_start
        count = min(BATCH_SECTORS_MAX + 1, self._block.area_sectors - place.log_start - position)
        data = (yield Read(sector=start + position, count=count)) if count else b""
        try:
            layout.check_end(data, place, position)
        except LogDamaged as damage:
            _damaged(str(damage))
        if index < self._history.index:
            _damaged(f"the log ends at entry {index}, and this node has applied entry {self._history.index}")


def _damaged(what: str) -> NoReturn:
    raise ClusterError(
        "quorum-damaged",
        f"the log on the quorum disk cannot be taken over: {what}. Have a node start with --resetquorumlog, which"
        f" makes it anew from that node's own configuration, or {BY_FORCE}",
    )
