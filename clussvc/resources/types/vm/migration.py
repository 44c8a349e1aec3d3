"""Live migration of a virtual machine, source and destination side. See docs/decisions/groups.md.

The two sides communicate through the replicated log, in a secret property: ``awaited EPOCH KEY ADDRESS PORT``, then
``sent EPOCH KEY``. Each receiving QEMU has a new key, which also encrypts the memory in transit. Its random part is
followed by a digest of the receiver's virtual hardware, which the sender compares with its own.

Memory that is older than the disk would destroy the guest's file systems. The new owner therefore boots the guest
instead of resuming it, unless both of these hold:

- **The log shows that the sender has finished this migration.** The receiver may have everything while the sender,
  which missed the final reply, has let the guest continue.
- **The epoch has grown by exactly one.** Otherwise another node may have booted the guest in between.
"""

from __future__ import annotations

import contextlib
import secrets
import socket
from typing import Any, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.plugin.sdk.paths import private_run_directory
from clussvc.plugin.sdk.server import with_port
from clussvc.plugin.types.base import Resource
from clussvc.resources.types.vm.qmp import qmp_command
from clussvc.system.files import write_atomically

HANDSHAKE_PROPERTY: Final = "Migration"
RANDOM_DIGITS: Final = 64
HANDSHAKE_TIMEOUT_MS: Final = 15_000
BYTES_PER_S: Final = 1 << 30
DOWNTIME_MS: Final = 100
"""QEMU pauses the guest when it expects to send the remaining memory within this time."""
DH_PARAMETERS: Final = b"""\
-----BEGIN DH PARAMETERS-----
MIIBCAKCAQEA//////////+t+FRYortKmq/cViAnPTzx2LnFg84tNpWp4TZBFGQz
+8yTnc4kmz75fS/jY2MMddj2gbICrsRhetPfHtXV/WVhJDP1H18GbtCFY2VVPe0a
87VXE15/V8k1mE8McODmi3fipona8+/och3xWKE2rec1MKzKT0g6eXq8CrGCsyT7
YdEIqUuyyOP7uWrat2DX9GgdT0Kj3jlN9K5W7edjcrsZCwenyO4KbXCeAvzhzffi
7MA0BM0oNC9hkXL+nOmFg/+OTxIy7vKBg8P+OxtMb61zO7X8vC7CIAXFjvGDfRaD
ssbzSibBsu/6iGtCOGEoXJf//////////wIBAg==
-----END DH PARAMETERS-----
"""
"""The group ffdhe2048 of RFC 7919. Without parameters, QEMU stops answering while it searches for a random prime."""


class QemuMigration:
    """One side of the live migration of one resource."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._directory = private_run_directory(resource)
        self._key_file = self._directory / "keys.psk"

    @property
    def _peer_timeout_ms(self) -> int:
        """How long the destination may be silent."""
        return self._resource.waits.outlasting_ms(HANDSHAKE_TIMEOUT_MS)

    def listen(self, epoch: int, address: str, port: int, hardware: str) -> None:
        """Make the receiving QEMU listen, and publish its address and key."""
        key = secrets.token_hex(RANDOM_DIGITS // 2) + hardware
        write_atomically(self._directory / "dh-params.pem", DH_PARAMETERS, mode=0o600)
        self._set_up_tls(key, "server", "late-block-activate")  # It does not touch the disks until it may run.
        self._qmp("migrate-incoming", uri=f"tcp:{with_port(address, port)}")
        port = self._qmp("query-migrate")["socket-address"][0]["port"]
        self._resource.properties[HANDSHAKE_PROPERTY] = f"awaited {epoch} {key} {address} {port}"

    def send(self, epoch: int, limit_ms: int, hardware: str) -> None:
        """Migrate the guest, and return once it has permanently stopped on this node.

        After a ClusterError the destination never uses the state that was sent.
        """
        try:
            key, address, port = self._resource.wait_until(
                lambda: self._destination(epoch), limit_ms=self._peer_timeout_ms, every_ms=10
            )
        except ClusterError as error:
            raise ClusterError(
                "not-migrated", "no other node became ready to receive it; see that node's events"
            ) from error
        if key[RANDOM_DIGITS:] not in ("", hardware):
            raise ClusterError("not-migrated", "the next owner would run it with other hardware or other disks")
        self._set_up_tls(key, "client", "auto-converge")
        self._qmp("migrate-set-parameters", max_bandwidth=BYTES_PER_S, downtime_limit=DOWNTIME_MS)
        try:
            outcome = self._transfer(address, int(port), limit_ms)
        except OSError as error:
            raise ClusterError(
                "not-migrated", f"{with_port(address, port)} cannot be reached: {error_text(error)}"
            ) from error
        if outcome["status"] != "completed":
            raise ClusterError("not-migrated", outcome.get("error-desc", "the destination QEMU did not accept it"))
        self._resource.properties[HANDSHAKE_PROPERTY] = f"sent {epoch} {key}"
        self._resource.log_information(
            f"migrated in {outcome['total-time']} ms, with a downtime of {outcome['downtime']} ms"
        )

    def _transfer(self, address: str, port: int, limit_ms: int) -> dict[str, Any]:
        """Migrate over a connection that this process opens and can shut down.

        If QEMU opened the connection itself, it and the guest could hang for as long as the destination does.
        """
        with socket.create_connection((address, port), self._peer_timeout_ms / 1000) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, self._peer_timeout_ms)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            qmp_command(self._directory, "getfd", connection.fileno(), fdname="way")
            connection.setblocking(False)
            self._qmp("migrate", uri="fd:way")
            with contextlib.suppress(ClusterError):
                return self._resource.wait_until(self._outcome, limit_ms=limit_ms, every_ms=10)
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        outcome = self._resource.wait_until(self._outcome, limit_ms=HANDSHAKE_TIMEOUT_MS)
        return {**outcome, "error-desc": "it took longer than its MigrationTimeout"}

    def has_arrived(self, epoch: int) -> bool:
        """Return whether the local QEMU has exactly the state in which the guest stopped on the previous owner."""
        with contextlib.suppress(OSError, ClusterError):
            key = self._key_file.read_text().partition(":")[2].strip()
            if self._resource.properties.get(HANDSHAKE_PROPERTY) == f"sent {epoch} {key}":
                outcome = self._resource.wait_until(self._outcome, limit_ms=HANDSHAKE_TIMEOUT_MS, every_ms=5)
                return bool(outcome["status"] == "completed")
        return False

    def forget(self) -> None:
        """Delete the key, because no QEMU waits here any more."""
        self._key_file.unlink(missing_ok=True)

    def _destination(self, epoch: int) -> list[str]:
        fields = str(self._resource.properties.latest(HANDSHAKE_PROPERTY)).split()
        return fields[2:] if len(fields) == 5 and fields[:2] == ["awaited", str(epoch)] else []

    def _outcome(self) -> dict[str, Any]:
        """Return the result of the migration; empty while it is in progress."""
        try:
            found: dict[str, Any] = self._qmp("query-migrate")
        except ClusterError as error:
            return {"status": "failed", "error-desc": error.message}
        return found if found.get("status") in ("completed", "failed", "cancelled") else {}

    def _set_up_tls(self, key: str, end: str, capability: str) -> None:
        write_atomically(self._key_file, f"qemu:{key}\n".encode(), mode=0o600)
        self._qmp("object-add", qom_type="tls-creds-psk", id=end, endpoint=end, dir=str(self._directory))
        self._qmp("migrate-set-parameters", tls_creds=end)
        # The return path tells the sender whether the receiver loaded the state, while it can still resume the guest.
        wanted = [{"capability": each, "state": True} for each in (capability, "return-path")]
        self._qmp("migrate-set-capabilities", capabilities=wanted)

    def _qmp(self, command: str, **arguments: object) -> Any:
        return qmp_command(self._directory, command, **arguments)
