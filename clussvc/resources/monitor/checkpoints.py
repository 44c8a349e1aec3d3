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
from clussvc.resources.checkpoints import size_of
from clussvc.resources.monitor.displaced_files import DisplacedFiles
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
        self._displaced = DisplacedFiles(folder)
        self._warned: dict[ResourceId, set[str]] = {}
        """The keys of the warnings that were raised, by resource."""
        self._report = report
        self._keys = keys
        self._online: set[ResourceId] = set()
        self._seen: dict[str, tuple[object, ...]] = {}
        self._said: dict[str, str] = {}
        """The digest of what was told last, by checkpoint."""
        self._specs: dict[str, CheckpointSpec] = {}
        """The description that was compared with the files last, by checkpoint."""
        self._looking = threading.RLock()

    def restore(self, slot: Slot) -> None:
        """Before the resource comes online. Raises ClusterError(``checkpoint-not-restored``)."""
        for each in slot.spec.checkpoints:
            self._said.pop(each.id, None)
            self._seen.pop(each.id, None)
            restored = self._restored()
            # Versions start again when a path is removed and added. Earlier releases recorded only the version.
            stamp = f"{each.version} {each.saved}"
            if not each.content or restored.get(each.id) in (stamp, each.version):
                continue
            try:
                self._restore(slot, each)
                content = json.dumps({**restored, each.id: stamp}).encode()
                write_whole(self._restored_file, content, mode=0o600)
            except (OSError, ClusterError) as error:
                raise ClusterError("checkpoint-not-restored", f"{each.path} was not restored: {error}") from error

    def _restore(self, slot: Slot, checkpoint: CheckpointSpec) -> None:
        path, value = Path(checkpoint.path), self._opened(checkpoint)
        if copy := self._displaced.keep(checkpoint.id, path, value):
            slot.handle.report_event(
                f"{path} is replaced by its checkpoint, and had local contents that the cluster may never have saved."
                f" They were kept in {copy}; delete that copy when you no longer need it."
            )
        if archives.unpack(path, value):
            slot.handle.log_information(f"{path} is again what it was on the last node")
        self._displaced.note(checkpoint.id, archives.pack(path))

    def _restored(self) -> dict[str, int | str]:
        """The versions that this node has taken over, by checkpoint."""
        try:
            found = json.loads(self._restored_file.read_text())
        except (OSError, ValueError):
            return {}
        return found if isinstance(found, dict) else {}

    def concerns(self, slot: Slot) -> bool:
        """Whether the resource has checkpoints, or a warning about one that was removed."""
        return bool(slot.spec.checkpoints or self._warned.get(slot.spec.resource))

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
                self._save_one(slot, each)
            except FileNotFoundError as error:
                self._seen.pop(each.id, None)
                # A file that vanishes while its directory is read is a change, which the next look finds.
                if error.filename == each.path:
                    self._warn(slot, f"missing {each.id}", f"{each.path} is not saved: it does not exist")
            except (OSError, ClusterError) as error:
                text = f"{each.path} is not saved, so another node would start with older files: {error}"
                self._warn(slot, each.id, text)
        current = {key for each in slot.spec.checkpoints for key in (each.id, f"missing {each.id}")}
        self._clear(slot, self._warned.get(resource, set()) - current)

    def _save_one(self, slot: Slot, checkpoint: CheckpointSpec) -> None:
        """Report the files if they have changed. Raises OSError, and ClusterError if they cannot be a checkpoint."""
        resource, path = slot.spec.resource, Path(checkpoint.path)
        if self._specs.get(checkpoint.id) is not checkpoint:
            # The cluster may have dropped what was reported, or may now want it in the other form.
            self._specs[checkpoint.id] = checkpoint
            self._seen.pop(checkpoint.id, None)
            if self._said.get(checkpoint.id, checkpoint.saved) != checkpoint.saved:
                self._said[checkpoint.id] = ""
        marks = archives.marks_of(path)
        if marks == self._seen.get(checkpoint.id):
            return
        try:
            packed = archives.pack(path)
        except ClusterError:
            self._seen[checkpoint.id] = marks  # Reading it again would give the same result.
            raise
        content = self._closed(checkpoint, packed)
        digest = hashlib.sha256(content.encode()).hexdigest()
        self._seen[checkpoint.id] = marks
        if size_of(content) > checkpoint.bytes_max:
            # It may have been reported under a larger limit, and refused.
            self._said[checkpoint.id] = ""
            self._displaced.note(checkpoint.id, None)
            raise ClusterError(
                "too-large",
                f"compressed it takes {size_of(content)} bytes, and there is room for {checkpoint.bytes_max}. Make it"
                " smaller, or put it on a disk of the group",
            )
        if resource not in self._online:
            return
        if digest != self._said.get(checkpoint.id, checkpoint.saved):
            self._said[checkpoint.id] = digest
            self._report(resource, checkpoint.id, content)
        self._clear(slot, {checkpoint.id, f"missing {checkpoint.id}"})
        with contextlib.suppress(OSError):  # Without the note, a restore merely keeps a copy.
            self._displaced.note(checkpoint.id, packed)

    def _warn(self, slot: Slot, key: str, text: str) -> None:
        self._warned.setdefault(slot.spec.resource, set()).add(key)
        slot.handle.raise_warning(key, text)

    def _clear(self, slot: Slot, keys: set[str]) -> None:
        for key in keys:
            self._warned.get(slot.spec.resource, set()).discard(key)
            slot.handle.clear_warning(key)

    def _closed(self, checkpoint: CheckpointSpec, value: bytes) -> str:
        if checkpoint.secret:
            value = self._cipher(self._keys()[0]).encrypt(value, [checkpoint.path.encode()])
        return base64.b64encode(value).decode()

    def _opened(self, checkpoint: CheckpointSpec) -> bytes:
        """The content decides whether it is decrypted: it may have been saved before ``secret`` was changed."""
        value = base64.b64decode(checkpoint.content)
        if archives.is_packed(value):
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
