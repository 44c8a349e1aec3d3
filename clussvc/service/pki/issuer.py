"""Issuing of join tokens for new nodes and of certificates for administrators."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime

from clussvc.admin.access import ClusterAccess
from clussvc.admin.own_certificate import key_of
from clussvc.consensus.transport.authority import Authority, fingerprint
from clussvc.consensus.transport.join_token import ParsedJoinToken, make_token, new_secret, secret_sha256
from clussvc.consensus.transport.key_ring import KeyRing
from clussvc.model.ports.clock import Clock
from clussvc.model.reports import Report
from clussvc.model.security.certificate_expiry import issue_time_ms
from clussvc.state.updates import AddJoinToken

JOIN_CONTACTS_MAX = 8
"""Maximum number of member addresses in a token."""
CLOCKS_AGE_MS = 2_000


class Issuer:
    """Issues tokens and certificates with the cluster's certificate authority."""

    def __init__(self, access: ClusterAccess, authority: Authority, clock: Clock) -> None:
        self._access = access
        self.authority = authority
        """The certificate authority, which is replaced when its certificate is renewed."""
        self._clock = clock

    def join_token(self, *, node_name: str, valid_s: int) -> str | Report:
        """Create a join token; see ``ClusterAccess.make_join_token``."""
        token_id, secret = new_secret()
        now_ms = self._clock.wall_ms()
        update = AddJoinToken(
            token=token_id,
            secret_sha256=secret_sha256(secret),
            expires_ms=now_ms + valid_s * 1000,
            node_name=node_name,
            at_ms=now_ms,
        )
        refusal = self._access.execute(update)
        if refusal is not None:
            return refusal
        config = self._access.config()
        up_first = sorted(config.nodes.values(), key=lambda node: (not node.up, node.id))
        contacts = [(address, node.port) for node in up_first for address in node.addresses][:JOIN_CONTACTS_MAX]
        return make_token(
            ParsedJoinToken(
                cluster=config.name,
                contacts=tuple(contacts),
                authority_sha256=fingerprint(self.authority.pair.certificate),
                id=token_id,
                secret=secret,
                expires_ms=update.expires_ms,
            )
        )

    def _now(self) -> datetime:
        """Return the time according to the clocks of all nodes, so that a node whose clock is behind does not issue an
        expired certificate.
        """
        return datetime.fromtimestamp(issue_time_ms(self._access.clocks_ms(CLOCKS_AGE_MS)) / 1000, UTC)

    def administrator(self, *, name: str, role: str) -> Mapping[str, str]:
        """Issue a certificate; see ``ClusterAccess.make_admin_certificate``."""
        pair = self.authority.issue_administrator(name=name, role=role, now=self._now())
        return {
            "certificate": pair.certificate.decode(),
            "id": key_of(pair.certificate.decode()),
            "key": pair.key.decode(),
            "ca": self.authority.pair.certificate.decode(),
        }

    def renew(self, certificate: str, ring: KeyRing) -> Mapping[str, str]:
        """Renew a certificate; see ``ClusterAccess.renew_admin_certificate``."""
        return {
            "certificate": ring.authority.renew(
                certificate.encode(), ring.files["former.pem"], now=self._now()
            ).decode(),
            "ca": ring.files["ca.pem"].decode(),
        }
