"""Both ends of the live migration of a virtual machine; docs/decisions/live-migration.md has the steps and the proof.

They speak through the log, by a secret property: ``awaited EPOCH KEY ADDRESS PORT``, then ``sent EPOCH KEY``. The key
is new with each QEMU that waits, and also encrypts the memory on its way. Its random part is followed by a digest of
the receiver's virtual hardware, which the sender compares with its own. Release 0.2.0 treats the whole key as opaque.
"""

from __future__ import annotations

import contextlib
import secrets
import socket
from typing import Any, Final

from clussvc.linux.files import write_whole
from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import Resource
from clussvc.resources.types.places import own_run_folder
from clussvc.resources.types.qemu_talk import ask_qemu
from clussvc.resources.types.server import with_port

WORD: Final = "Migration"
RANDOM_DIGITS: Final = 64
AWAITED_LIMIT_MS: Final = 15_000
BYTES_PER_S: Final = 1 << 30
PAUSE_MS: Final = 100
"""QEMU stops the guest when it expects to send the rest within that."""


class Migration:
    """Of one resource on this node."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._folder = own_run_folder(resource)
        self._key_file = self._folder / "keys.psk"

    def invite(self, epoch: int, address: str, port: int, hardware: str) -> None:
        """Have the QEMU listen that was started for it, and say where."""
        key = secrets.token_hex(RANDOM_DIGITS // 2) + hardware
        self._use(key, "server", "late-block-activate")  # It leaves the disks alone until it may run.
        self._ask("migrate-incoming", uri=f"tcp:{with_port(address, port)}")
        port = self._ask("query-migrate")["socket-address"][0]["port"]
        self._resource.properties[WORD] = f"awaited {epoch} {key} {address} {port}"

    def send(self, epoch: int, limit_ms: int, hardware: str) -> None:
        """Returns when the guest has stopped here for good. Raises ClusterError; then nobody uses what was sent."""
        try:
            key, address, port = self._resource.wait_until(
                lambda: self._awaited(epoch), limit_ms=AWAITED_LIMIT_MS, every_ms=10
            )
        except ClusterError as error:
            raise ClusterError("not-migrated", "no other node has got ready for it; its events say why") from error
        if key[RANDOM_DIGITS:] not in ("", hardware):
            raise ClusterError("not-migrated", "the next owner would run it with other hardware or other disks")
        self._use(key, "client", "auto-converge")
        self._ask("migrate-set-parameters", max_bandwidth=BYTES_PER_S, downtime_limit=PAUSE_MS)
        try:
            outcome = self._transfer(address, int(port), limit_ms)
        except OSError as error:
            raise ClusterError("not-migrated", f"{with_port(address, port)} cannot be reached: {error}") from error
        if outcome["status"] != "completed":
            raise ClusterError("not-migrated", outcome.get("error-desc", "the other QEMU has not taken it"))
        self._resource.properties[WORD] = f"sent {epoch} {key}"
        self._resource.log_information(
            f"it was sent in {outcome['total-time']} ms, and stood still for {outcome['downtime']} ms of them"
        )

    def _transfer(self, address: str, port: int, limit_ms: int) -> dict[str, Any]:
        """Over a connection of ours: with its own, QEMU and its guest can hang for as long as the other end does."""
        with socket.create_connection((address, port), AWAITED_LIMIT_MS / 1000) as way:
            way.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, AWAITED_LIMIT_MS)
            way.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            ask_qemu(self._folder, "getfd", way.fileno(), fdname="way")
            way.setblocking(False)
            self._ask("migrate", uri="fd:way")
            with contextlib.suppress(ClusterError):
                return self._resource.wait_until(self._outcome, limit_ms=limit_ms, every_ms=10)
            with contextlib.suppress(OSError):
                way.shutdown(socket.SHUT_RDWR)
        outcome = self._resource.wait_until(self._outcome, limit_ms=AWAITED_LIMIT_MS)
        return {**outcome, "error-desc": "it took longer than its MigrationTimeout"}

    def has_arrived(self, epoch: int) -> bool:
        """Whether the QEMU here has the very state in which the guest stopped under the owner just before."""
        with contextlib.suppress(OSError, ClusterError):
            key = self._key_file.read_text().partition(":")[2].strip()
            if self._resource.properties.get(WORD) == f"sent {epoch} {key}":
                outcome = self._resource.wait_until(self._outcome, limit_ms=AWAITED_LIMIT_MS, every_ms=5)
                return bool(outcome["status"] == "completed")
        return False

    def forget(self) -> None:
        """No QEMU waits here any more."""
        self._key_file.unlink(missing_ok=True)

    def _awaited(self, epoch: int) -> list[str]:
        words = str(self._resource.properties.latest(WORD)).split()
        return words[2:] if len(words) == 5 and words[:2] == ["awaited", str(epoch)] else []

    def _outcome(self) -> dict[str, Any]:
        """Empty while it is under way."""
        try:
            found: dict[str, Any] = self._ask("query-migrate")
        except ClusterError as error:
            return {"status": "failed", "error-desc": error.message}
        return found if found.get("status") in ("completed", "failed", "cancelled") else {}

    def _use(self, key: str, end: str, capability: str) -> None:
        write_whole(self._key_file, f"qemu:{key}\n".encode(), mode=0o600)
        self._ask("object-add", qom_type="tls-creds-psk", id=end, endpoint=end, dir=str(self._folder))
        self._ask("migrate-set-parameters", tls_creds=end)
        # By the way back the sender learns whether it was understood, while it can still go on itself.
        wanted = [{"capability": each, "state": True} for each in (capability, "return-path")]
        self._ask("migrate-set-capabilities", capabilities=wanted)

    def _ask(self, command: str, **arguments: object) -> Any:
        return ask_qemu(self._folder, command, **arguments)
