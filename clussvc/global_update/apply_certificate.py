"""Which certificates of administrators were given out, and which open nothing any more.

One is known by its key, which stays when it is renewed. Some were never noted: those of earlier releases, and those
made without quorum. So a name can be revoked as well; after that only what is noted later counts for it.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.global_update.outcome import Done, Result, note
from clussvc.global_update.update import ExchangeKeys, NoteCertificate, RecordAudit, RevokeCertificate
from clussvc.model.config import Certificate, Config
from clussvc.model.reports import Severity, bad_argument, limit_reached

CERTIFICATES_MAX: Final = 2_000
"""As many names may be revoked beyond it."""


def is_revoked(config: Config, name: str, key: str) -> bool:
    """Whether the certificate of that name for that key opens nothing."""
    own = {each.key: each.revoked for each in config.certificates if each.name.casefold() == name.casefold()}
    return own.get(key, "" in own or config.key_exchanges > 0)


def note_certificate(config: Config, update: NoteCertificate) -> Result:
    """A key is noted once."""
    if not update.key or any(each.key == update.key for each in config.certificates):
        return Done(config=config)
    if len(config.certificates) >= CERTIFICATES_MAX:
        return limit_reached("certificates", CERTIFICATES_MAX)
    new = Certificate(name=update.name, key=update.key, role=update.role)
    return _done(config, (*config.certificates, new), f"Certificate {new.key} was made for {new.name} ({new.role}).")


def revoke_certificate(config: Config, update: RevokeCertificate) -> Result:
    """For good."""
    own = [each for each in config.certificates if each.name.casefold() == update.name.casefold()]
    meant = {each for each in own if update.key in ("", each.key)}
    if update.key and not meant:
        return bad_argument(f"{update.name} has no certificate {update.key[:40]}; 'cluster admincert /list' shows all.")
    after = tuple(replace(each, revoked=True) if each in meant else each for each in config.certificates)
    if not update.key and all(each.key for each in own):
        after += (Certificate(name=update.name, key="", revoked=True),)
    if len(after) > 2 * CERTIFICATES_MAX:
        return limit_reached("certificates", 2 * CERTIFICATES_MAX)
    what = f"Certificate {update.key}" if update.key else "Every certificate"
    return _done(config, after, f"{what} of {update.name} is revoked.")


def exchange_keys(config: Config, update: ExchangeKeys) -> Result:
    """Each is told once."""
    if update.number <= config.key_exchanges:
        return Done(config=config)
    message = f"The keys of the cluster are exchanged (number {update.number})."
    return _done(replace(config, key_exchanges=update.number), config.certificates, message)


def record_audit(config: Config, update: RecordAudit) -> Result:
    """Add the event to the history."""
    severity = Severity.WARNING if update.warning else Severity.INFORMATION
    node = config.node_name(update.node)
    name = f"audit.{update.action}"
    told = note(name, update.message, kind="cluster", thing=config.name, because="", severity=severity, node=node)
    return Done(config=config, records=told)


def _done(config: Config, after: tuple[Certificate, ...], message: str) -> Done:
    told = note("cluster.certificate", message, kind="cluster", thing=config.name)
    return Done(config=replace(config, certificates=after), records=told)
