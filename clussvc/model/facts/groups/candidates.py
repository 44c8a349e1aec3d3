"""Why a node was chosen for a group, and why the others were not."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.facts.groups.reasons import explained
from clussvc.model.service_log.lines import format_duration, format_remaining, format_time
from clussvc.model.suggestions import command

RULED_OUT_MAX: Final = 6
"""The maximum number of nodes for which a decision gives a reason. It keeps a batch within the size of a proposal."""


class CandidateIsNoMember(Fact, code="candidate-is-no-member"):
    """The node cannot take the group, because it was evicted."""

    node: str

    def wording(self) -> str:
        return f"{self.node} is not a member of the cluster"


class CandidateIsDown(Fact, code="candidate-is-down"):
    """The node cannot take the group, because it is down."""

    node: str
    is_simulated: bool = False

    def wording(self) -> str:
        return f"{self.node} would be down" if self.is_simulated else f"{self.node} is down"


class CandidateIsJoining(Fact, code="candidate-is-joining"):
    """The node cannot take the group until it has joined."""

    node: str

    def wording(self) -> str:
        return f"{self.node} is joining"


class CandidateIsStopping(Fact, code="candidate-is-stopping"):
    """The node is being stopped, so it gives up its groups and takes no others."""

    node: str

    def wording(self) -> str:
        return f"{self.node} is being stopped"


class CandidateIsPaused(Fact, code="candidate-is-paused"):
    """The node cannot take the group, because it is paused."""

    node: str

    def wording(self) -> str:
        return f"{self.node} is paused"


class CandidateIsUnpatched(Fact, code="candidate-is-unpatched"):
    """The node is avoided, because the group would have to move again."""

    node: str

    def wording(self) -> str:
        return f"{self.node} has yet to be patched"


class NotPossibleOwner(Fact, code="not-possible-owner"):
    """The node is not a possible owner of a resource of the group."""

    node: str
    resource: str

    def wording(self) -> str:
        return f"{self.node} is not a possible owner of {self.resource}"


class CandidateLacksCopy(Fact, code="candidate-lacks-copy"):
    """The node lacks the latest copy of a resource's files."""

    node: str
    resource: str
    status: Text = ""

    def wording(self) -> str:
        return f"{self.node} lacks the last copy of {self.resource}{self.status}"


class CandidateOutOfSync(Fact, code="candidate-out-of-sync"):
    """The replica on the node may lack commits."""

    node: str

    def wording(self) -> str:
        return f"the replica on {self.node} is out of sync and may lack commits"


class CandidateIsDelayed(Fact, code="candidate-is-delayed"):
    """The replica on the node is delayed on purpose, so it serves no readers."""

    node: str

    def wording(self) -> str:
        return f"the replica on {self.node} is delayed, so readers would see old data"


class CandidateLacksType(Fact, code="candidate-lacks-type"):
    """The type of a resource is missing or unusable on the node."""

    node: str
    resource: str
    type: str
    fault: Text = ""

    def wording(self) -> str:
        if self.fault:
            return f"on {self.node}, the type {self.type} of {self.resource} {self.fault}"
        return f"the type {self.type} of {self.resource} is not installed on {self.node}"


class CandidateHasInstance(Fact, code="candidate-has-instance"):
    """A node runs only one instance of a parallel group."""

    node: str
    group: str

    def wording(self) -> str:
        return f"{self.node} already has an instance of {self.group}"


class CandidateHasRival(Fact, code="candidate-has-rival"):
    """The node hosts a group with the same anti-affinity class."""

    node: str
    rival: str
    group: str
    is_strict: bool = False

    def wording(self) -> str:
        kind = "strict anti-affinity" if self.is_strict else "anti-affinity"
        return f"{self.node} hosts {self.rival}, which has {kind} with {self.group}"


class CandidateHasPort(Fact, code="candidate-has-port"):
    """The node hosts a group that uses the same local port."""

    node: str
    rival: str
    group: str
    port: str

    def wording(self) -> str:
        return f"{self.node} hosts {self.rival}, which uses the same local port {self.port} as {self.group}"


class CandidateLostNetwork(Fact, code="candidate-lost-network"):
    """A client network that the group needs has failed on the node."""

    node: str
    network: str
    because: Text

    def wording(self) -> str:
        return f"{self.node} has lost {self.network} ({self.because})"


class CandidatePartlyConnected(Fact, code="candidate-partly-connected"):
    """A network that the group needs may have failed on the node."""

    node: str
    group: str

    def wording(self) -> str:
        return f"{self.node} does not reach all nodes on a network that {self.group} needs"


class CandidateOutsideSite(Fact, code="candidate-outside-site"):
    """The node is passed over for one in a better site."""

    node: str
    site: str

    def wording(self) -> str:
        return f"{self.node} is not in site {self.site}"


class ManualSiteFailover(Fact, code="manual-site-failover-only"):
    """Only an administrator moves the group to another site."""

    site: str = ""
    """Empty if the last owner was evicted."""

    def wording(self) -> str:
        if not self.site:
            return "its owner was evicted, and SiteFailover is manual"
        return f"it does not leave site {self.site} by itself, because SiteFailover is manual"


class CandidateMustSettle(Fact, code="candidate-must-settle"):
    """The node has been healthy for too short a time."""

    node: str
    left_ms: int
    moves: int = 0
    period_ms: int = 0

    def wording(self) -> str:
        clause = f"{self.node} must stay healthy for another {format_remaining(self.left_ms)}"
        return (
            f"it has moved {self.moves} times in {format_duration(self.period_ms)}, so {clause}"
            if self.moves
            else clause
        )


class FailedOnCandidate(Fact, code="failed-on-candidate"):
    """A resource of the group has recently failed on the node."""

    node: str
    resource: str
    left_ms: int

    def wording(self) -> str:
        return f"{self.resource} has failed on {self.node}, and avoids it for another {format_remaining(self.left_ms)}"


class MoreRuledOut(Fact, code="more-ruled-out"):
    """Further nodes cannot take the group. 'cluster explain' lists all."""

    reasons: int

    def wording(self) -> str:
        return f"and {self.reasons} more"


class NoCandidate(Fact, code="no-candidate"):
    """No node can take the group."""

    obstacles: Text = ""
    besides_owner: bool = False

    def wording(self) -> str:
        node = "other node" if self.besides_owner else "node"
        return f"no {node} can take it: {self.obstacles}" if self.obstacles else f"there is no {node}"


class MoveWouldHelp(Fact, code="move-would-help"):
    """An administrator's move would let a blocked group run."""

    group: str
    node: str
    undoes_manual_move: bool = False

    def wording(self) -> str:
        move = command("group", "move", self.group, self.node)
        if self.undoes_manual_move:
            return f"a manual move caused this, and it can run after: {move}"
        return f"to move it to another site, run: {move}"


class PromotionWouldHelp(Fact, code="promotion-would-help"):
    """Only a forced promotion would let the group run."""

    resource: str

    def wording(self) -> str:
        return f"to promote stale data anyway, run: {command('resource', 'promote', self.resource, 'NODE')}"


class NodeChosen(Fact, code="node-chosen"):
    """The placement rules have chosen the node."""

    node: str
    rule: str
    """A key of RULES."""
    besides_owner: bool = False
    site: str = ""
    """The site to which the candidates were narrowed."""
    is_preferred_site: bool = False

    def wording(self) -> str:
        chosen = RULES.get(self.rule, "a node").format(other="other " if self.besides_owner else "")
        site = f" in {'the preferred ' if self.is_preferred_site else ''}site {self.site}" if self.site else ""
        return f"{self.node} is {chosen}{site} that can take it"


RULES: Final = {
    "first-preferred": "the first {other}preferred owner",
    "next-preferred": "the next preferred owner",
    "only": "the only {other}node",
    "least-loaded": "the least loaded node",
    "next": "the next node",
    "any": "one of the {other}nodes",
}


class FollowsGroup(Fact, code="follows-group"):
    """The node was chosen because it runs the group in FailoverFollows."""

    node: str
    group: str

    def wording(self) -> str:
        return f"{self.node} runs {self.group} (FailoverFollows)"


class AntiAffinityIgnored(Fact, code="anti-affinity-ignored"):
    """No usable node satisfies the anti-affinity of the group."""

    group: str
    has_failed: bool = False
    """Such nodes exist, but the group has failed on all of them."""

    def wording(self) -> str:
        if self.has_failed:
            return f"anti-affinity is ignored, because {self.group} has failed on every node that satisfies it"
        return f"every candidate hosts a group that has anti-affinity with {self.group}"


class Displaces(Fact, code="displaces"):
    """Groups of lower priority have to leave the chosen node."""

    groups: tuple[str, ...]

    def wording(self) -> str:
        return f"it displaces {', '.join(self.groups)}"


class NoCandidateHasNetwork(Fact, code="no-candidate-has-network"):
    """A client network that the group needs has failed on all candidates."""

    group: str

    def wording(self) -> str:
        return f"every candidate has lost a network that {self.group} needs"


class LastResort(Fact, code="last-resort"):
    """The chosen node is unstable or not ready, but no other node is better."""

    doubt: Text

    def wording(self) -> str:
        return f"but {self.doubt}"


class NoOtherRoom(Fact, code="no-other-room"):
    """Another node could take the group only by displacing others."""

    def wording(self) -> str:
        return "no other node has room"


class InstanceOnEveryNode(Fact, code="instance-on-every-node"):
    """An instance stays on a drained node, because all other nodes have one."""

    group: str

    def wording(self) -> str:
        return f"this is expected, because each node has its own instance of {self.group}"


class LastFarmHost(Fact, code="last-farm-host"):
    """An instance stays on a drained node, because the farm would serve no clients without it."""

    def wording(self) -> str:
        return "it is the last load-balancing host that serves clients"


class OtherMovePending(Fact, code="other-move-pending"):
    """The group is moving already."""

    def wording(self) -> str:
        return "another move has to finish first"


def limited(reasons: Iterable[str]) -> list[str]:
    """Return the first distinct reasons against nodes, and a count of the others."""
    distinct = list(dict.fromkeys(reasons))
    if len(distinct) <= RULED_OUT_MAX:
        return distinct
    return [*distinct[: RULED_OUT_MAX - 1], MoreRuledOut(reasons=len(distinct) - RULED_OUT_MAX + 1)]


def obstacles_of(because: str) -> str:
    """Return why a group is blocked, for a sentence that says already that no node can take it."""
    if isinstance(because, NoCandidate) and because.obstacles and not because.besides_owner:
        return because.obstacles
    return because


def with_advice(because: str, advice: str) -> str:
    """Return the reason why a group is blocked, followed by a remedy."""
    if isinstance(because, NoCandidate) and because.obstacles:
        return because.with_fields(obstacles=explained(because.obstacles, advice))
    return explained(because, advice)


class NoNodeWithoutInstance(Fact, code="no-node-without-instance"):
    """An instance has no node, because all possible owners have another one."""

    def wording(self) -> str:
        return "every node already has an instance"


class CandidateIsUnstable(Fact, code="candidate-is-unstable"):
    """The node ranks last, because it keeps stalling or losing its lease."""

    node: str
    series: Text
    until_ms: int

    def wording(self) -> str:
        return f"{self.node} {self.series}, and is avoided until {format_time(self.until_ms)}"
