"""What this node has handed to the log and waits for: the service's own proposals, and administrators' commands.

Pure. Each ends in a *fate*, and whoever proposed draws the consequences of all fates in one place:

| what happens | the service's own | an administrator's command |
|---|---|---|
| the log answers | :class:`Decided` | the administrator gets the answer |
| certainly not applied | :class:`Dropped`, and a short pause | proposed again, until its time is over |
| nobody can say | the same | "outcome unknown" |
| it cannot be encoded | :class:`Decided` with a refusal, and a short pause | refused |
| no answer in time | :class:`Dropped` | "outcome unknown" |

The service's own proposals are known by their purpose, of which one at a time is under way. All of them are safe to
repeat, and are made anew from the state of that moment. A command keeps its request id, so it takes effect once however
often it is proposed.
"""

from __future__ import annotations

from dataclasses import dataclass

from clussvc.global_update.update import Proposal, Update
from clussvc.model import reports
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.records import NOBODY, Author
from clussvc.model.reports import Report

PROPOSAL_TIMEOUT_MS = 3_000
"""How long the service's own proposals may take before they are made anew."""

COMMAND_TIMEOUT_MS = 8_000
"""How long an administrator's change may take before its outcome is called unknown."""

COMMANDS_MAX = 1_000
"""Administrators' changes under way at once on one node."""

RETRY_PAUSE_MS = 100
"""Pause before a proposal that certainly was not applied is made again, such as during an election."""

REFUSED_REPORT_PAUSE_MS = 1_000
REPORTS = frozenset({"report", "interfaces", "gone"})
"""Purposes that pause after a refusal: whatever the reason, the same report would be refused again at once."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Propose:
    """Hand a proposal to the log. Comes back as Committed or ProposalFailed."""

    proposal: Proposal
    timeout_ms: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """The outcome of a command: None when the change was made."""

    request: RequestId
    refusal: Report | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Decided:
    """The log has taken or refused what the service had proposed under this id."""

    request: RequestId
    purpose: str
    """Empty when it came too late to be waited for."""
    refusal: Report | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Dropped:
    """Nothing is known to have come of what was proposed for this purpose, so it has to be decided anew."""

    purpose: str


Fate = Decided | Dropped | Reply | Propose
"""What follows: for the service itself, for an administrator, or for the log, which gets a command once more."""


@dataclass(slots=True)
class _Command:
    """An administrator's change under way."""

    proposal: Proposal
    deadline_ms: int
    again_ms: int | None = None
    uncertain: bool = False
    """It may have been made in a log that was left, and this node cannot see whether it was."""


class Proposals:
    """All that one node has under way; times are its own clock."""

    def __init__(self, node: NodeId, boot: int) -> None:
        """``boot`` makes the ids of this life of the service differ from those of earlier ones."""
        self._node = node
        self._boot = boot
        self.counter = 0
        self._own: dict[str, tuple[RequestId, int]] = {}
        """By purpose: the request, and until when it counts. Without a request it is a pause."""
        self._commands: dict[RequestId, _Command] = {}

    # --- what is handed in ------------------------------------------------------------------------------------------

    def waits(self, purpose: str) -> bool:
        """Whether nothing may be proposed for this purpose now: something is under way, or has just failed."""
        return purpose in self._own

    @property
    def idle(self) -> bool:
        """Nothing is under way, or about to be repeated."""
        return not self._own and not self._commands

    def request_for(self, purpose: str) -> RequestId:
        """Under which id something is under way for a purpose that waits; empty in a pause."""
        return self._own[purpose][0]

    def propose(self, purpose: str, update: Update, *, request: RequestId | None, now_ms: int, wall_ms: int) -> Propose:
        """The service wants this. Without a ``request`` it gets an id of its own."""
        assert purpose not in self._own, purpose
        self.counter += 1
        request = request or RequestId(f"n{self._node}-{self._boot}-{self.counter}")
        self._own[purpose] = request, now_ms + PROPOSAL_TIMEOUT_MS
        proposal = Proposal(request=request, proposer=self._node, at_ms=wall_ms, update=update)
        return Propose(proposal=proposal, timeout_ms=PROPOSAL_TIMEOUT_MS)

    def command(
        self, request: RequestId, update: Update, *, author: Author = NOBODY, now_ms: int, wall_ms: int
    ) -> Propose | Reply:
        """An administrator wants this."""
        if len(self._commands) >= COMMANDS_MAX:
            refusal = reports.limit_reached("changes under way on this node", COMMANDS_MAX)
            return Reply(request=request, refusal=refusal)
        proposal = Proposal(request=request, proposer=self._node, at_ms=wall_ms, update=update, author=author)
        self._commands[request] = _Command(proposal=proposal, deadline_ms=now_ms + COMMAND_TIMEOUT_MS)
        return Propose(proposal=proposal, timeout_ms=COMMAND_TIMEOUT_MS)

    # --- what becomes of it -----------------------------------------------------------------------------------------

    def answered(self, request: RequestId, refusal: Report | None, now_ms: int) -> list[Fate]:
        """The log has taken or refused it, now or in entries that were taken in together."""
        if self._commands.pop(request, None) is not None:
            return [Reply(request=request, refusal=refusal)]
        purpose = next((purpose for purpose, (waiting, _) in self._own.items() if waiting == request), "")
        if purpose:
            del self._own[purpose]
            if refusal is not None and purpose in REPORTS:
                self._own[purpose] = RequestId(""), now_ms + REFUSED_REPORT_PAUSE_MS
        return [Decided(request=request, purpose=purpose, refusal=refusal)]

    def failed(self, request: RequestId, why: str, *, certain: bool, node: str, now_ms: int) -> list[Fate]:
        """The log did not take it; ``certain``: it never will. ``node`` is the name of this one."""
        command = self._commands.get(request)
        if command is None:
            purposes = [purpose for purpose, (waiting, _) in self._own.items() if waiting == request]
            self._own.update(dict.fromkeys(purposes, (RequestId(""), now_ms + RETRY_PAUSE_MS)))
            return [Dropped(purpose=purpose) for purpose in purposes]
        if certain and now_ms + RETRY_PAUSE_MS < command.deadline_ms:
            command.again_ms = now_ms + RETRY_PAUSE_MS
            return []
        del self._commands[request]
        undone = certain and not command.uncertain
        refusal = reports.no_quorum(node, why) if undone else reports.outcome_unknown(why)
        return [Reply(request=request, refusal=refusal)]

    def unencodable(self, request: RequestId, why: str, now_ms: int) -> list[Fate]:
        """It can never reach the log, which counts as a refusal. The same purpose is not proposed again at once."""
        refusal = reports.bad_argument(f"The change cannot be stored: {why}.")
        if self._commands.pop(request, None) is not None:
            return [Reply(request=request, refusal=refusal)]
        purposes = [purpose for purpose, (waiting, _) in self._own.items() if waiting == request]
        self._own.update(dict.fromkeys(purposes, (RequestId(""), now_ms + RETRY_PAUSE_MS)))
        return [Decided(request=request, purpose=next(iter(purposes), ""), refusal=refusal)]

    def overdue(self, now_ms: int) -> list[Fate]:
        """Whatever has waited for long enough, be it for an answer or for the end of a pause."""
        if not (self._own or self._commands):
            return []
        over = [purpose for purpose, (_, until_ms) in self._own.items() if now_ms >= until_ms]
        for purpose in over:
            del self._own[purpose]
        fates: list[Fate] = [Dropped(purpose=purpose) for purpose in over]
        for request, command in list(self._commands.items()):
            if now_ms >= command.deadline_ms + RETRY_PAUSE_MS:
                del self._commands[request]
                fates.append(Reply(request=request, refusal=reports.outcome_unknown("no answer came in time")))
            elif command.again_ms is not None and now_ms >= command.again_ms:
                command.again_ms = None
                remaining_ms = max(RETRY_PAUSE_MS, command.deadline_ms - now_ms)
                fates.append(Propose(proposal=command.proposal, timeout_ms=remaining_ms))
        return fates

    def released(self, why: str) -> list[Fate]:
        """The node is no member any more: answers may still arrive, but it can no longer promise to see them."""
        self._own.clear()
        given_up, self._commands = self._commands, {}
        return [Reply(request=request, refusal=reports.outcome_unknown(why)) for request in given_up]

    # --- another state, or another log ------------------------------------------------------------------------------

    @property
    def commands(self) -> list[RequestId]:
        """The commands under way."""
        return list(self._commands)

    def forget_own(self) -> None:
        """The state has changed in a way that shows no single answers; what is still wanted is decided by it anew."""
        self._own.clear()

    def log_left(self, now_ms: int) -> None:
        """The log was left for another one: what has not been made in it is not made there any more."""
        self._own.clear()
        for command in self._commands.values():
            command.again_ms = now_ms

    def log_left_unread(self) -> None:
        """It was left without having been read to its end, so it cannot be seen what was made in it."""
        for command in self._commands.values():
            command.uncertain = True

    @property
    def next_ms(self) -> int | None:
        """When a command is to be proposed again."""
        if not self._commands:
            return None
        return min((one.again_ms for one in self._commands.values() if one.again_ms is not None), default=None)
