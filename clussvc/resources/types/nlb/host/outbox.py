"""Outbox of an NLB host process: the arbitration claims that the service is to relay to other nodes.

The module also defines their JSON format, which is used on the control socket and between nodes.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.model.ids import HostId
from clussvc.nlb.protocol.messages import ArbitrationClaim, ClaimAnswered, ClaimVerdict, SendClaim


class ClaimOutbox:
    """The newest undelivered claim for each node."""

    def __init__(self, boot: int) -> None:
        """Create the outbox. ``boot`` distinguishes this process from earlier ones, whose verdicts may still arrive."""
        self._boot = boot
        self._claims: dict[str, dict[str, Any]] = {}

    def __bool__(self) -> bool:
        return bool(self._claims)

    def put(self, node: str, sent: SendClaim, limit_ms: int) -> None:
        """Queue a claim. A host that does not answer within ``limit_ms`` counts as stalled."""
        claim = sent.claim
        self._claims[node] = {
            "node": node,
            "receipt": {"life": self._boot, "host": sent.to, "ticket": sent.ticket},
            "question": {
                "ask": "claim",
                "limit_ms": limit_ms,
                "host": claim.host,
                "side": sorted(claim.side),
                "hears_clients": claim.hears_clients,
                "served_rules": claim.served_rules,
                "has_map": claim.has_map,
            },
        }

    def take(self) -> list[dict[str, Any]]:
        """Remove and return all queued claims."""
        claims, self._claims = list(self._claims.values()), {}
        return claims

    def read_verdict(self, message: Mapping[str, Any]) -> ClaimAnswered | None:
        """Return the verdict in a message from the service, or None if it is meant for an earlier process."""
        try:
            answer = ClaimAnswered(
                host=HostId(int(message["host"])),
                ticket=int(message["ticket"]),
                verdict=ClaimVerdict(message["verdict"]),
            )
        except (KeyError, TypeError, ValueError) as error:
            raise ClusterError("bad-question", f"the verdict is malformed ({error!r})") from error
        return answer if message.get("life") == self._boot else None


def read_claim(message: Mapping[str, Any]) -> ArbitrationClaim:
    """Return the claim in a request from another node. Raises ClusterError."""
    try:
        host = HostId(int(message["host"]))
        return ArbitrationClaim(
            host=host,
            side=frozenset({host, *(HostId(int(each)) for each in message["side"])}),
            hears_clients=bool(message["hears_clients"]),
            served_rules=int(message["served_rules"]),
            has_map=bool(message["has_map"]),
        )
    except (KeyError, TypeError, ValueError) as error:
        raise ClusterError("bad-question", f"the claim is malformed ({error!r})") from error
