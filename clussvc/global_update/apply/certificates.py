"""Which certificates of administrators were given out, and which open nothing any more.

One is known by its key, which stays when it is renewed. Some were never noted: those of earlier releases, and those
made without quorum. So a name can be revoked as well; after that only what is noted later counts for it.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.global_update.result import Accepted, Result, event_records
from clussvc.global_update.updates import RecordAudit, RecordCertificate, RevokeCertificate, RotateKeys
from clussvc.model.config import Certificate, Config
from clussvc.model.reports import Severity, bad_argument, limit_reached

CERTIFICATES_MAX: Final = 2_000
"""As many names may be revoked beyond it."""


def is_revoked(config: Config, name: str, key: str) -> bool:
    """Whether the certificate of that name for that key opens nothing."""
    own = {each.key: each.revoked for each in config.certificates if each.name.casefold() == name.casefold()}
    return own.get(key, "" in own or config.key_exchanges > 0)


def record_certificate(config: Config, update: RecordCertificate) -> Result:
    """A key is noted once."""
    if not update.key or any(each.key == update.key for each in config.certificates):
        return Accepted(config=config)
    if len(config.certificates) >= CERTIFICATES_MAX:
        return limit_reached("certificates", CERTIFICATES_MAX)
    new = Certificate(name=update.name, key=update.key, role=update.role)
    return _accepted(
        config, (*config.certificates, new), f"Certificate {new.key} was made for {new.name} ({new.role})."
    )


def revoke_certificate(config: Config, update: RevokeCertificate) -> Result:
    """For good."""
    own = [each for each in config.certificates if each.name.casefold() == update.name.casefold()]
    selected = {each for each in own if update.key in ("", each.key)}
    if update.key and not selected:
        return bad_argument(f"{update.name} has no certificate {update.key[:40]}; 'cluster admincert /list' shows all.")
    after = tuple(replace(each, revoked=True) if each in selected else each for each in config.certificates)
    if not update.key and all(each.key for each in own):
        after += (Certificate(name=update.name, key="", revoked=True),)
    if len(after) > 2 * CERTIFICATES_MAX:
        return limit_reached("certificates", 2 * CERTIFICATES_MAX)
    what = f"Certificate {update.key}" if update.key else "Every certificate"
    return _accepted(config, after, f"{what} of {update.name} is revoked.")


def rotate_keys(config: Config, update: RotateKeys) -> Result:
    """Each is told once."""
    if update.number <= config.key_exchanges:
        return Accepted(config=config)
    message = f"The keys of the cluster are exchanged (number {update.number})."
    return _accepted(replace(config, key_exchanges=update.number), config.certificates, message)


def record_audit(config: Config, update: RecordAudit) -> Result:
    """Add the event to the history."""
    severity = Severity.WARNING if update.warning else Severity.INFORMATION
    node = config.node_name(update.node)
    name = f"audit.{update.action}"
    events = event_records(
        name, update.message, kind="cluster", thing=config.name, because="", severity=severity, node=node
    )
    return Accepted(config=config, records=events)


def _accepted(config: Config, after: tuple[Certificate, ...], message: str) -> Accepted:
    events = event_records("cluster.certificate", message, kind="cluster", thing=config.name)
    return Accepted(config=replace(config, certificates=after), records=events)
