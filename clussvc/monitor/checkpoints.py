"""Saving and restoring of checkpoints, the files that are replicated with a resource.

The files are scanned every SCAN_INTERVAL_MS while the resource is online, and once more after it has gone offline, so
that a move includes the last writes. Changed content is reported to the service like a property that the resource has
set. It is restored before the resource comes online. A hung file system does not block other resources: a scan is
skipped while the previous one is still running.

Encrypted checkpoints use AES-SIV, which gives them encryption at rest in the replicated log.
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

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import CheckpointSpec
from clussvc.model.resources.data.checkpoint_size import checkpoint_size
from clussvc.monitor.displaced_files import DisplacedFiles, with_entry
from clussvc.monitor.resource_slot import ResourceSlot
from clussvc.system import archives
from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV

SCAN_INTERVAL_MS: Final = 1_000
FINAL_SCAN_TIMEOUT_S: Final = 2.0
"""How long the final scan waits for a scan in progress."""


class CheckpointManager:
    """Saves and restores the checkpoints of all resources in one monitor. Thread-safe."""

    def __init__(
        self, directory: Path, report: Callable[[ResourceId, str, str], None], keys: Callable[[], Sequence[bytes]]
    ) -> None:
        """``report`` sends the resource, the checkpoint id and the content to the service. ``keys`` returns secrets
        that only the cluster's nodes know; the first one encrypts, and any of them may decrypt.
        """
        self._restored_file = directory / "restored.json"
        self._displaced = DisplacedFiles(directory)
        self._warned: dict[ResourceId, set[str]] = {}
        """The keys of the warnings that were raised, by resource."""
        self._report = report
        self._keys = keys
        self._online: set[ResourceId] = set()
        self._seen: dict[str, tuple[object, ...]] = {}
        self._reported: dict[str, str] = {}
        """The digest of the content reported last, by checkpoint."""
        self._specs: dict[str, CheckpointSpec] = {}
        """The spec with which the files were last compared, by checkpoint."""
        self._scan_lock = threading.Lock()

    def restore(self, slot: ResourceSlot) -> None:
        """Restore the files before the resource comes online. Raises ClusterError(``checkpoint-not-restored``)."""
        for each in slot.spec.checkpoints:
            self._reported.pop(each.id, None)
            self._seen.pop(each.id, None)
            restored = self._restored()
            # Versions start again when a path is removed and added. Older entries in the file have only the version.
            stamp = f"{each.version} {each.saved}"
            if not each.content or restored.get(each.id) in (stamp, each.version):
                continue
            try:
                self._restore(slot, each)
                content = json.dumps(with_entry(restored, each.id, stamp, in_use=self._specs)).encode()
                write_atomically(self._restored_file, content, mode=0o600)
            except (OSError, ClusterError) as error:
                raise ClusterError(
                    "checkpoint-not-restored", f"{each.path} was not restored: {error_text(error)}"
                ) from error

    def _restore(self, slot: ResourceSlot, checkpoint: CheckpointSpec) -> None:
        path, value = GuardedPath(checkpoint.path), self._decode(checkpoint)
        if copy := self._displaced.keep(checkpoint.id, path, value):
            slot.handle.report_event(
                f"{path} is replaced by its checkpoint, and had local contents that the cluster may never have saved."
                f" They were kept in {copy}; delete that copy when you no longer need it."
            )
        if archives.unpack(path, value):
            slot.handle.log_information(f"{path} was restored from its checkpoint")
        self._displaced.note(checkpoint.id, archives.pack(path))

    def _restored(self) -> dict[str, int | str]:
        """Return the versions that this node has restored, by checkpoint."""
        try:
            found = json.loads(self._restored_file.read_text())
        except OSError, ValueError:
            return {}
        return found if isinstance(found, dict) else {}

    def forget(self, slot: ResourceSlot) -> None:
        """Release the memory for a closed resource."""
        self._warned.pop(slot.spec.resource, None)
        for checkpoint in slot.spec.checkpoints:
            self._seen.pop(checkpoint.id, None)
            self._reported.pop(checkpoint.id, None)
            self._specs.pop(checkpoint.id, None)

    def concerns(self, slot: ResourceSlot) -> bool:
        """Return whether the resource has checkpoints, or a warning about one that was removed."""
        return bool(slot.spec.checkpoints or self._warned.get(slot.spec.resource))

    def watch(self, slot: ResourceSlot) -> None:
        """Start saving the checkpoints of a resource that is online."""
        self._online.add(slot.spec.resource)

    def unwatch(self, resource: ResourceId) -> None:
        """Stop saving the checkpoints of a resource that may no longer be online. Does not block."""
        self._online.discard(resource)

    def save_last(self, slot: ResourceSlot) -> None:
        """Save the checkpoints a last time after a clean stop."""
        if slot.spec.checkpoints and slot.spec.resource in self._online:
            if self._scan_lock.acquire(timeout=FINAL_SCAN_TIMEOUT_S):
                try:
                    self._save(slot)
                finally:
                    self._scan_lock.release()
            else:
                for checkpoint in slot.spec.checkpoints:
                    self._warn_unsaved(slot, checkpoint, "an earlier scan was still running at the stop")
        self.unwatch(slot.spec.resource)

    def scan(self, slots: Iterable[ResourceSlot]) -> None:
        """Save the checkpoints that have changed, unless a scan is already running."""
        if self._scan_lock.acquire(blocking=False):
            try:
                for slot in slots:
                    self._save(slot)
            finally:
                self._scan_lock.release()

    def _save(self, slot: ResourceSlot) -> None:
        resource = slot.spec.resource
        for each in slot.spec.checkpoints:
            if resource not in self._online:
                return
            try:
                self._save_one(slot, each)
            except FileNotFoundError as error:
                self._seen.pop(each.id, None)
                # A file that disappears while its directory is read is a change, which the next scan finds.
                if error.filename == each.path:
                    self._warn(slot, f"missing {each.id}", f"{each.path} is not saved: it does not exist")
            except (OSError, ClusterError) as error:
                self._warn_unsaved(slot, each, error_text(error))
        current = {key for each in slot.spec.checkpoints for key in (each.id, f"missing {each.id}")}
        self._clear(slot, self._warned.get(resource, set()) - current)

    def _save_one(self, slot: ResourceSlot, checkpoint: CheckpointSpec) -> None:
        """Report the files if they have changed. Raises OSError, and ClusterError if they cannot be a checkpoint."""
        resource, path = slot.spec.resource, GuardedPath(checkpoint.path)
        if self._specs.get(checkpoint.id) is not checkpoint:
            # The spec has changed: the cluster may have dropped the reported content, or ``secret`` may have changed.
            self._specs[checkpoint.id] = checkpoint
            self._seen.pop(checkpoint.id, None)
            if self._reported.get(checkpoint.id, checkpoint.saved) != checkpoint.saved:
                self._reported[checkpoint.id] = ""
        signature = archives.change_signature(path)
        if signature == self._seen.get(checkpoint.id):
            return
        try:
            packed = archives.pack(path)
        except ClusterError:
            self._seen[checkpoint.id] = signature  # Reading it again would give the same result.
            raise
        content = self._encode(checkpoint, packed)
        digest = hashlib.sha256(content.encode()).hexdigest()
        self._seen[checkpoint.id] = signature
        if checkpoint_size(content) > checkpoint.bytes_max:
            # It may have been reported under a larger limit, and refused.
            self._reported[checkpoint.id] = ""
            self._displaced.note(checkpoint.id, None)
            raise ClusterError(
                "too-large",
                f"it takes {checkpoint_size(content)} bytes when compressed, and there is room for "
                f"{checkpoint.bytes_max}. Make it smaller, or put it on a disk of the group",
            )
        if resource not in self._online:
            return
        if digest != self._reported.get(checkpoint.id, checkpoint.saved):
            self._reported[checkpoint.id] = digest
            self._report(resource, checkpoint.id, content)
        slot.handle.clear_lasting_warning(checkpoint.id)
        self._clear(slot, {checkpoint.id, f"missing {checkpoint.id}"})
        with contextlib.suppress(OSError):  # Without this record, a restore merely keeps a backup copy.
            self._displaced.note(checkpoint.id, packed)

    def _warn_unsaved(self, slot: ResourceSlot, checkpoint: CheckpointSpec, cause: str) -> None:
        text = f"{checkpoint.path} is not saved, so another node would start with older files: {cause}"
        self._warn(slot, checkpoint.id, text)

    def _warn(self, slot: ResourceSlot, key: str, text: str) -> None:
        self._warned.setdefault(slot.spec.resource, set()).add(key)
        slot.handle.raise_warning(key, text)

    def _clear(self, slot: ResourceSlot, keys: set[str]) -> None:
        for key in keys:
            self._warned.get(slot.spec.resource, set()).discard(key)
            slot.handle.clear_warning(key)

    def _encode(self, checkpoint: CheckpointSpec, value: bytes) -> str:
        if checkpoint.secret:
            value = self._cipher(self._keys()[0]).encrypt(value, [checkpoint.path.encode()])
        return base64.b64encode(value).decode()

    def _decode(self, checkpoint: CheckpointSpec) -> bytes:
        """Decode a checkpoint, and decrypt it if the content is encrypted. ``secret`` is ignored, because it may have
        changed after the checkpoint was saved.
        """
        value = base64.b64decode(checkpoint.content)
        if archives.is_packed(value):
            return value
        from cryptography.exceptions import InvalidTag

        for key in self._keys():
            with contextlib.suppress(InvalidTag):
                return self._cipher(key).decrypt(value, [checkpoint.path.encode()])
        raise ClusterError("wrong-key", "it was encrypted with a key that this cluster does not have")

    def _cipher(self, key: bytes) -> AESSIV:
        """Return a deterministic cipher, so that unchanged files are not saved again."""
        from cryptography.hazmat.primitives.ciphers.aead import AESSIV

        return AESSIV(hashlib.sha512(b"clussvc checkpoints" + key).digest())
