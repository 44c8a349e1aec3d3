"""Saves the files that follow resources when they have changed, and puts them back before a resource comes online.

They are looked at every LOOK_INTERVAL_MS while the resource is online, and once more when it has gone offline, so that
a move takes along what was written last. What is saved becomes a word to the service, like a property that a resource
sets itself. A file system that hangs holds up no other resource: the next look waits for the last one.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import json
import threading
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

from clussvc.linux import archives
from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import CheckpointSpec
from clussvc.resources.monitor.slot import Slot

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV

LOOK_INTERVAL_MS: Final = 1_000
LAST_LOOK_S: Final = 2.0
"""How long the last look waits for one that is under way."""


class Checkpoints:
    """Of all resources of one monitor. May be used from many threads."""

    def __init__(
        self, folder: Path, report: Callable[[ResourceId, str, str], None], keys: Callable[[], Sequence[bytes]]
    ) -> None:
        """``report`` tells the service: the resource, the identifier and the content of a checkpoint. ``keys`` are
        known to the nodes of the cluster alone; the first one encrypts, and any may decrypt."""
        self._restored_file = folder / "restored.json"
        self._report = report
        self._keys = keys
        self._online: set[ResourceId] = set()
        self._seen: dict[str, tuple[object, ...]] = {}
        self._said: dict[str, str] = {}
        """The digest of what was told last, by checkpoint."""
        self._looking = threading.RLock()

    def restore(self, slot: Slot) -> None:
        """Before the resource comes online. Raises ClusterError(``checkpoint-not-restored``)."""
        for each in slot.spec.checkpoints:
            self._said.pop(each.id, None)
            self._seen.pop(each.id, None)
            restored = self._restored()
            if not each.content or restored.get(each.id) == each.version:
                continue
            try:
                if archives.unpack(Path(each.path), self._opened(each)):
                    slot.handle.log_information(f"{each.path} is again what it was on the last node")
                content = json.dumps({**restored, each.id: each.version}).encode()
                write_whole(self._restored_file, content, mode=0o600)
            except (OSError, ClusterError) as error:
                raise ClusterError("checkpoint-not-restored", f"{each.path} was not restored: {error}") from error

    def _restored(self) -> dict[str, int]:
        """The versions that this node has taken over, by checkpoint."""
        try:
            found = json.loads(self._restored_file.read_text())
        except (OSError, ValueError):
            return {}
        return found if isinstance(found, dict) else {}

    def watch(self, slot: Slot) -> None:
        """The resource is online."""
        self._online.add(slot.spec.resource)

    def leave(self, resource: ResourceId) -> None:
        """It is not, or may not be; nothing is saved any more. Returns at once."""
        self._online.discard(resource)

    def save_last(self, slot: Slot) -> None:
        """It has gone offline in order."""
        if slot.spec.checkpoints and slot.spec.resource in self._online:
            try:
                if self._looking.acquire(timeout=LAST_LOOK_S):
                    self._save(slot)
                else:
                    slot.handle.log_warning("its files were not looked at once more, since that takes too long")
            finally:
                # An abort strikes as the wait ends, before the answer is known; the lock knows whose it is.
                try:  # noqa: SIM105 -- nor may it strike before the release
                    self._looking.release()
                except RuntimeError:
                    pass
        self.leave(slot.spec.resource)

    def look(self, slots: Iterable[Slot]) -> None:
        """See whether something has changed, unless that is being done."""
        if self._looking.acquire(blocking=False):
            try:
                for slot in slots:
                    self._save(slot)
            finally:
                self._looking.release()

    def _save(self, slot: Slot) -> None:
        resource = slot.spec.resource
        for each in slot.spec.checkpoints:
            if resource not in self._online:
                return
            try:
                marks = archives.marks_of(Path(each.path))
                if marks == self._seen.get(each.id):
                    continue
                content = self._closed(each, archives.pack(Path(each.path)))
            except (OSError, ClusterError) as error:
                trouble = (str(error),)
                if self._seen.get(each.id) != trouble:
                    slot.handle.log_warning(f"{each.path} is not saved: {error}")
                self._seen[each.id] = trouble
                continue
            self._seen[each.id] = marks
            digest = hashlib.sha256(content.encode()).hexdigest()
            if digest != self._said.get(each.id, each.saved) and resource in self._online:
                self._said[each.id] = digest
                self._report(resource, each.id, content)

    def _closed(self, checkpoint: CheckpointSpec, value: bytes) -> str:
        if checkpoint.secret:
            value = self._cipher(self._keys()[0]).encrypt(value, [checkpoint.path.encode()])
        return base64.b64encode(value).decode()

    def _opened(self, checkpoint: CheckpointSpec) -> bytes:
        value = base64.b64decode(checkpoint.content)
        if not checkpoint.secret:
            return value
        from cryptography.exceptions import InvalidTag

        for key in self._keys():
            with contextlib.suppress(InvalidTag):
                return self._cipher(key).decrypt(value, [checkpoint.path.encode()])
        raise ClusterError("wrong-key", "it was encrypted with another key than that of this cluster")

    def _cipher(self, key: bytes) -> AESSIV:
        """Equal files are encrypted equally, so that they are not saved anew."""
        from cryptography.hazmat.primitives.ciphers.aead import AESSIV

        return AESSIV(hashlib.sha512(b"clussvc checkpoints" + key).digest())
