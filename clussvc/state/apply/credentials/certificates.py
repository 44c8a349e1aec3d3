"""Handlers for administrators' certificates (issue, revocation), key rotation and audit events.

A certificate is identified by its key, which is kept on renewal. Certificates issued by earlier releases or without
quorum were never recorded, so all certificates of a name can also be revoked at once. After that, only certificates
recorded later are valid for the name.

A full table forgets revoked and expired records. From then on only recorded certificates
are valid, so a forgotten one stays invalid whatever the clocks show.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.cluster import (
    CertificateIssued,
    CertificateRevoked,
    CertificatesForgotten,
    KeysRotating,
)
from clussvc.model.messages import Suggestion
from clussvc.model.objects.credentials import Certificate
from clussvc.model.reports import Severity, bad_argument, credential_limit_reached, limit_reached
from clussvc.state.result import Accepted, Result, event_records
from clussvc.state.updates import RecordAudit, RecordCertificate, RevokeCertificate, RotateKeys

CERTIFICATES_MAX: Final = 2_000
"""The maximum number of certificates. The same number of revoked names may be stored in addition."""


def is_revoked(config: Config, name: str, key: str) -> bool:
    """Return whether the certificate with that name and key is revoked."""
    own = {each.key: each.revoked for each in config.certificates if each.name.casefold() == name.casefold()}
    return own.get(key, "" in own or requires_record(config))


def requires_record(config: Config) -> bool:
    """Return whether only recorded certificates are valid."""
    return config.key_exchanges > 0 or config.certificates_forgotten


def record_certificate(config: Config, update: RecordCertificate, at_ms: int) -> Result:
    """Record a certificate, unless its key is already recorded, and its latest expiry time."""
    if not update.key or (update.existing and is_revoked(config, update.name, update.key)):
        return Accepted(config=config)
    if update.expires_ms > config.certificate_expiry_ms.get(update.key, 0):
        expiry_ms = {**config.certificate_expiry_ms, update.key: update.expires_ms}
        config = replace(config, certificate_expiry_ms=dict(sorted(expiry_ms.items())))
    if any(each.key == update.key for each in config.certificates):
        return Accepted(config=config)
    kept = _with_room(config.certificates, _expired(config, at_ms))
    if len(kept) >= CERTIFICATES_MAX:
        return credential_limit_reached("certificates that are neither revoked nor expired", CERTIFICATES_MAX)
    new = Certificate(name=update.name, key=update.key, role=update.role)
    message = CertificateIssued(name=new.name, key=new.key, role=new.role)
    return _accepted(config, (*kept, new), message)


def _expired(config: Config, at_ms: int) -> list[Certificate]:
    """Return the expired certificates that are not revoked, in the order of their expiry."""
    expiry_ms = config.certificate_expiry_ms
    expired = [known for known in config.certificates if not known.revoked and expiry_ms.get(known.key, at_ms) < at_ms]
    return sorted(expired, key=lambda known: expiry_ms[known.key])


def _with_room(table: tuple[Certificate, ...], expired: list[Certificate]) -> tuple[Certificate, ...]:
    """Make room for one record if possible. Expired ones go last, because the proposer's clock may be wrong."""
    excess = len(table) + 1 - CERTIFICATES_MAX
    if excess <= 0:
        return table
    revoked = [known for known in table if known.revoked]
    forgotten = set((revoked + expired)[:excess])
    return tuple(known for known in table if known not in forgotten)


def revoke_certificate(config: Config, update: RevokeCertificate) -> Result:
    """Permanently revoke one certificate of a name, or all of them."""
    own = [each for each in config.certificates if each.name.casefold() == update.name.casefold()]
    selected = {each for each in own if update.key in ("", each.key)}
    if update.key and not selected:
        return bad_argument(
            "{name} has no certificate {key}; '{command}' shows all.",
            name=update.name,
            key=update.key[:40],
            command=Suggestion("certificate list"),
        )
    after = tuple(replace(each, revoked=True) if each in selected else each for each in config.certificates)
    if not update.key and all(each.key for each in own):
        after = _with_room(after, expired=[])
        after += (Certificate(name=update.name, key="", revoked=True),)
    if len(after) > 2 * CERTIFICATES_MAX:
        return limit_reached("certificates", 2 * CERTIFICATES_MAX)
    return _accepted(config, after, CertificateRevoked(name=update.name, key=update.key))


def rotate_keys(config: Config, update: RotateKeys) -> Result:
    """Record the start of a key rotation, once for each number."""
    if update.number <= config.key_exchanges:
        return Accepted(config=config)
    message = KeysRotating(rotation=update.number)
    return _accepted(replace(config, key_exchanges=update.number), config.certificates, message)


def record_audit(config: Config, update: RecordAudit) -> Result:
    """Add the event to the history."""
    severity = Severity.WARNING if update.warning else Severity.INFORMATION
    node = config.node_name(update.node)
    name = f"audit.{update.action}"
    events = event_records(
        name, update.message, kind="cluster", subject=config.name, because="", severity=severity, node=node
    )
    return Accepted(config=config, records=events)


def _accepted(config: Config, after: tuple[Certificate, ...], message: str) -> Accepted:
    events = event_records("cluster.certificate", message, kind="cluster", subject=config.name)
    remaining = {(known.name, known.key) for known in after}
    forgotten = {known.key for known in config.certificates if (known.name, known.key) not in remaining}
    if forgotten and not requires_record(config):
        warning = CertificatesForgotten()
        events += event_records(
            "cluster.certificate", warning, kind="cluster", subject=config.name, severity=Severity.WARNING
        )
    if forgotten:
        expiry_ms = {key: end_ms for key, end_ms in config.certificate_expiry_ms.items() if key not in forgotten}
        config = replace(config, certificate_expiry_ms=expiry_ms, certificates_forgotten=True)
    return Accepted(config=replace(config, certificates=after), records=events)
