"""Why a replica is deliberately outside the synchronous set. Each text follows "the replica on NODE"."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact
from clussvc.model.service_log.lines import format_duration


class Exclusion(Fact):
    """A reason why no commit waits for a replica."""

    def label(self) -> str:
        """Return a few words for a table."""
        raise NotImplementedError

    def wording(self) -> str:
        return f"is {self.label()}"


class Delayed(Exclusion, code="replica-delayed"):
    """The replica replays commits with the delay from the property Delays, and is never promoted."""

    delay_ms: int

    def label(self) -> str:
        return f"delayed by {format_duration(self.delay_ms)}"


class NeverPromoted(Exclusion, code="replica-never-promoted"):
    """The replica's node is listed in the property NeverPromoted."""

    def label(self) -> str:
        return "never promoted"


class NotPossibleOwner(Exclusion, code="replica-not-possible-owner"):
    """The replica is never promoted, because its node is not a possible owner of the primary resource."""

    primary: str

    def label(self) -> str:
        return "never promoted"

    def wording(self) -> str:
        return f"is never promoted, because its node is not a possible owner of {self.primary}"


class NeverSynchronous(Exclusion, code="replica-never-synchronous"):
    """The replica's node is listed in the property NeverSynchronous, so no commit waits for it."""

    def label(self) -> str:
        return "never synchronous"


class InAnotherSite(Exclusion, code="replica-in-another-site"):
    """The replica is outside the primary's site, and SameSiteOnly keeps commits from waiting for it."""

    def label(self) -> str:
        return "in another site"

    def wording(self) -> str:
        return "is in another site, for which commits do not wait"


class Spare(Exclusion, code="replica-spare"):
    """The replica keeps up, but the primary can wait for no further replica. The group can still move there."""

    def label(self) -> str:
        return "kept as a spare"
