"""The API object Upkeep. Maintenance operations."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from clussvc.api.requests import ApiObject
from clussvc.api.support.risks import HARMLESS, LESS_PROTECTION, OUTAGE
from clussvc.api.support.roles import Role

if TYPE_CHECKING:
    from clussvc.api.results.upkeep import (
        BackupPiece,
        CertificateRow,
        KeyRotation,
        NotificationTest,
        RequestOutcome,
        ServiceProcess,
        Sessions,
        SignedIn,
        UpgradePlan,
    )

OBJECT: Final = ApiObject("Upkeep")


@OBJECT.change(Role.OPERATOR, risks=OUTAGE)
def hold(kind: str, name: str, seconds: int) -> None:
    """Put a ``group``, a ``node`` or the ``cluster`` into maintenance mode for ``seconds``; 0 ends it.

    For a group with a primary, it also covers the replicas.
    """


@OBJECT.query(Role.ADMINISTRATOR)
def certificates() -> list[CertificateRow]:
    """Return the recorded certificates. An empty ``key`` stands for all other certificates with that name.
    ``expires_ms`` is 0 if it is not known, and ``expired`` goes by this node's clock.
    """


@OBJECT.change(Role.ADMINISTRATOR, risks=LESS_PROTECTION)
def revoke(name: str, key: str = "") -> None:
    """Revoke one certificate with that name, or all existing ones. This also affects open connections."""


@OBJECT.query()
def outcome(request: str) -> RequestOutcome:
    """Return whether the request id is ``known`` among the recent changes, and its ``refusal`` if it was
    refused.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="credential", risks=HARMLESS)
def backup(offset: int = 0, passphrase: str = "", unencrypted: bool = False) -> BackupPiece:
    """Return a ``piece`` (base64) of a backup of ``size`` bytes, with all keys and secrets. Offset 0 makes a new
    one, and needs either a ``passphrase`` or ``unencrypted``. Over HTTP, the first piece is the whole backup.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def test_notification() -> NotificationTest:
    """Send a test message from this ``node`` through all configured ``channels``. Each has its ``setting``, whether
    the message was ``delivered``, and the ``error``. The call can take 30 s.
    """


@OBJECT.query()
def update() -> UpgradePlan:
    """Return the running and the installed release of the ``nodes``, and the next ``steps`` of a rolling
    upgrade.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def restart(name: str, process: str = "") -> ServiceProcess:
    """Return a node's service ``process``. If it is the given one, restart it in place, which needs a lease
    of at least 6 s.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def rotate_keys(dry: bool = False, why: str = "") -> KeyRotation:
    """Rotate the keys on all ``nodes``, or complete an ``unfinished`` rotation. The ``kept`` certificates
    stay valid.
    """


@OBJECT.query(Role.ADMINISTRATOR, nature="console", risks=HARMLESS)
def sign_in(address: str, link: str = "", who: str = "", role: str = "", key: str = "", ends_ms: int = 0) -> SignedIn:
    """Console process only: open a ``session`` for a link, a certificate, or a password that it has checked."""


@OBJECT.query(Role.ADMINISTRATOR, nature="console", risks=HARMLESS)
def sign_in_refused(address: str, account: str | None = None) -> None:
    """Console process only: record a refused password, or a refused link if there is no account."""


@OBJECT.query(nature="console", risks=HARMLESS)
def sign_out() -> None:
    """End the caller's console session."""


@OBJECT.query(Role.ADMINISTRATOR)
def sessions() -> Sessions:
    """Return the console ``sessions`` and unused links on all nodes, and the nodes that are ``unreachable``."""


@OBJECT.query(Role.ADMINISTRATOR, nature="action", risks=HARMLESS)
def end_sessions(which: str, why: str = "") -> Sessions:
    """End the console session with this id, or all sessions and links of this user, and return them."""
