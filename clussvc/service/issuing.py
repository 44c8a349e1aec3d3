"""What a member gives out: tokens for new nodes, and certificates for administrators."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime

from clussvc.admin.own_certificate import key_of
from clussvc.comms.authority import Authority, fingerprint
from clussvc.comms.key_ring import KeyRing
from clussvc.comms.token import JoinToken, make_token, new_secret, secret_sha256
from clussvc.global_update.update import AddJoinToken
from clussvc.model.expiry import issue_time_ms
from clussvc.model.reports import Report
from clussvc.ports import Clock, ClusterAccess

JOIN_CONTACTS_MAX = 8
"""How many members are named in a token."""
CLOCKS_AGE_MS = 2_000


class Issuer:
    """By the cluster's authority."""

    def __init__(self, access: ClusterAccess, authority: Authority, clock: Clock) -> None:
        self._access = access
        self.authority = authority
        """It may be exchanged for a renewed one."""
        self._clock = clock

    def join_token(self, *, node_name: str, valid_s: int) -> str | Report:
        """See ports.ClusterAccess."""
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
            JoinToken(
                cluster=config.name,
                contacts=tuple(contacts),
                authority_sha256=fingerprint(self.authority.pair.certificate),
                id=token_id,
                secret=secret,
                expires_ms=update.expires_ms,
            )
        )

    def _now(self) -> datetime:
        """The time by the clocks of all nodes, so that a slow clock here does not issue an expired certificate."""
        return datetime.fromtimestamp(issue_time_ms(self._access.clocks_ms(CLOCKS_AGE_MS)) / 1000, UTC)

    def administrator(self, *, name: str, role: str) -> Mapping[str, str]:
        """See ports.ClusterAccess.make_admin_certificate."""
        pair = self.authority.issue_administrator(name=name, role=role, now=self._now())
        return {
            "certificate": pair.certificate.decode(),
            "id": key_of(pair.certificate.decode()),
            "key": pair.key.decode(),
            "ca": self.authority.pair.certificate.decode(),
        }

    def renew(self, certificate: str, ring: KeyRing) -> Mapping[str, str]:
        """See ports.ClusterAccess.renew_admin_certificate."""
        return {
            "certificate": ring.authority.renew(
                certificate.encode(), ring.files["former.pem"], now=self._now()
            ).decode(),
            "ca": ring.files["ca.pem"].decode(),
        }
