"""The claims of a host process that wait for the service, and their form on the Unix socket and between nodes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.model.ids import HostId
from clussvc.nlb.messages import Claim, ClaimAnswered, SendClaim, Verdict


class Outbox:
    """The newest undelivered claim for each node."""

    def __init__(self, life: int) -> None:
        """``life`` distinguishes this process from its predecessors, whose verdicts may still arrive."""
        self._life = life
        self._claims: dict[str, dict[str, Any]] = {}

    def __bool__(self) -> bool:
        return bool(self._claims)

    def put(self, node: str, sent: SendClaim, limit_ms: int) -> None:
        """Queue a claim. A host that does not answer within ``limit_ms`` counts as stalled."""
        claim = sent.claim
        self._claims[node] = {
            "node": node,
            "receipt": {"life": self._life, "host": sent.to, "ticket": sent.ticket},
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

    def read_verdict(self, said: Mapping[str, Any]) -> ClaimAnswered | None:
        """Return the verdict in a message of the service, or None if it is meant for an earlier process."""
        try:
            answer = ClaimAnswered(
                host=HostId(int(said["host"])), ticket=int(said["ticket"]), verdict=Verdict(said["verdict"])
            )
        except (KeyError, TypeError, ValueError) as error:
            raise ClusterError("bad-question", f"the verdict is malformed ({error!r})") from error
        return answer if said.get("life") == self._life else None


def read_claim(said: Mapping[str, Any]) -> Claim:
    """Return the claim in a question of another node. Raises ClusterError."""
    try:
        host = HostId(int(said["host"]))
        return Claim(
            host=host,
            side=frozenset({host, *(HostId(int(each)) for each in said["side"])}),
            hears_clients=bool(said["hears_clients"]),
            served_rules=int(said["served_rules"]),
            has_map=bool(said["has_map"]),
        )
    except (KeyError, TypeError, ValueError) as error:
        raise ClusterError("bad-question", f"the claim is malformed ({error!r})") from error
