"""What a leader sends, made into what the library cannot do harm with, and the answers to it.

Entries that are held already are trimmed from an append, since the library would cut off what follows them; nothing is
committed beyond what the append has verified; and an append that does not fit is answered with where to go on.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from clussvc.global_update.raft import wire
from clussvc.global_update.raft.elections import Elections
from clussvc.global_update.raft.entries import Entry, entry_problem
from clussvc.global_update.raft.installing import Installer
from clussvc.global_update.raft.link import LEADER, Link, Overruled, RaftFatal
from clussvc.global_update.raft.promises import NEVER_HEARD, Promises
from clussvc.global_update.raft.snapshot_file import Snapshot


@dataclass(slots=True)
class _ReplyContext:
    """How the library's answer to the append in hand is to be worded."""

    echo: float
    verified: int | None = None
    hint: int | None = None


class Follower:
    """One node towards its leader."""

    def __init__(
        self,
        link: Link,
        promises: Promises,
        elections: Elections,
        decode_snapshot: Callable[[bytes, int], Snapshot],
    ) -> None:
        self._link = link
        self._promises = promises
        self._elections = elections
        self.installer = Installer(link, decode_snapshot)
        self._reply: _ReplyContext | None = None
        self.last_refusal = ""

    # --- what the leader sends --------------------------------------------------------------------------------------

    def receive(self, sender: int, message: wire.Append | wire.Alive | wire.Chunk) -> None:
        """Raises RaftFatal when another node leads in this one's own term."""
        link = self._link
        if message.term < link.term:
            link.drops["message of an older term"] += 1
            link.say(sender, wire.Newer(link.term))
            return
        if link.role == LEADER and message.term == link.term:
            raise RaftFatal(f"node {sender} also leads in term {message.term}")
        entries = wire.plain_entries(message) if isinstance(message, wire.Append) else []
        if self._refuses(sender, entries):
            return
        self._elections.hear(sender, message.term)
        self._reply = _ReplyContext(message.stamp)
        try:
            match message:
                case wire.Append():
                    self._deliver_append(sender, message, entries)
                case wire.Alive():
                    self._deliver_alive(sender, message.term)
                    self._answer(sender, 1, reset=False, success=False, echo=message.stamp)
                case wire.Chunk():
                    self._deliver_alive(sender, message.term)
                    self._collect(sender, message)
        finally:
            self._reply = None

    def _refuses(self, sender: int, entries: list[Entry]) -> bool:
        """Whether there is an entry that must not enter the log."""
        for command, index, _ in entries:
            problem = entry_problem(command, command_bytes_max=self._link.settings.command_bytes_max)
            if problem is not None:
                self._link.drops["entry refused"] += 1
                self.last_refusal = f"node {sender} sent entry {index}, which must not enter the log: {problem}"
                return True
        return False

    def _deliver_append(self, sender: int, message: wire.Append, entries: list[Entry]) -> None:
        link, journal = self._link, self._link.journal
        prev, prev_term = message.prev_index, message.prev_term
        if prev is None or prev_term is None:
            self._deliver_alive(sender, message.term)
            self._answer(sender, journal.last_index + 1, reset=True, success=False, echo=message.stamp)
            return
        assert self._reply is not None
        verified = prev + len(entries)
        first = journal.first_index
        if prev < first:
            # All up to our first entry is committed and part of our snapshot.
            newer = next((index for _, index, term in entries[: first - prev] if term > link.term_held(first)), None)
            if newer is not None:
                raise Overruled(f"node {sender} has another entry {newer} than was committed here")
            entries = entries[first - prev :] if verified > first else []
            prev, prev_term = first, link.term_held(first)
            if verified > first and message.entries[first - (message.prev_index or 0) - 1][2] != prev_term:
                raise Overruled(f"node {sender} disagrees about the committed entry {first}")
        elif journal.term_at(prev) != prev_term:
            self._deny(sender, message, prev, prev_term)
            return
        held = self._held(sender, entries)
        if held == len(entries):
            prev, entries = journal.last_index, []
        else:
            prev, entries = prev + held, entries[held:]
        self._reply.verified = verified
        commit = min(message.commit, verified)
        link.deliver(sender, _append(message.term, commit, prev, link.term_held(prev), entries))

    def _held(self, sender: int, entries: list[Entry]) -> int:
        """How many of the entries, from the first one on, this node has already."""
        for held, (_, index, term) in enumerate(entries):
            mine = self._link.journal.term_at(index)
            if mine != term:
                if mine is not None and index <= self._link.settled:
                    raise Overruled(f"node {sender} disagrees about the committed entry {index}")
                return held
        return len(entries)

    def _deny(self, sender: int, message: wire.Append, prev: int, prev_term: int) -> None:
        """The entry before the append is missing or another one: say where to go on, change nothing."""
        assert self._reply is not None
        journal, settled = self._link.journal, self._link.settled
        if journal.term_at(prev) is None:
            self._reply.hint = journal.last_index + 1
        elif prev <= settled:
            raise Overruled(f"node {sender} disagrees about the committed entry {prev}")
        else:
            self._reply.hint = max(journal.first_of_term(prev), settled + 1, journal.first_index + 1)
        self._link.deliver(sender, _append(message.term, 0, prev, prev_term, []))

    def _deliver_alive(self, sender: int, term: int) -> None:
        """Tell the library of term and leader, and of nothing else: without entries it neither cuts nor commits."""
        self._link.deliver(
            sender, {"type": "append_entries", "term": term, "commit_index": 0, "entries": [], "serialized": None}
        )

    def _collect(self, sender: int, piece: wire.Chunk) -> None:
        link, journal = self._link, self._link.journal
        if piece.index <= link.settled and piece.index_term > (
            journal.term_at(piece.index) or link.term_held(journal.first_index)
        ):
            raise Overruled(f"node {sender} has another entry {piece.index} than was committed here")
        if piece.index <= link.settled or journal.term_at(piece.index) == piece.index_term:
            # We have all of it: to load it would turn the state back.
            self._answer(sender, piece.index + 1, reset=True, success=True, echo=piece.stamp)
            return
        self.installer.collect(sender, piece, echo=NEVER_HEARD if self._promises.forgotten else piece.stamp)

    # --- the answers ------------------------------------------------------------------------------------------------

    def send_reply(self, peer: int, message: Mapping[str, Any]) -> None:
        """What the library says to the append in hand."""
        context = self._reply
        assert context is not None, "the library answered an append that nobody sent"
        next_index, success, reset = message["next_node_idx"], message["success"], message["reset"]
        if success and context.verified is not None:
            next_index = context.verified + 1
        elif reset and context.hint is not None:
            next_index = context.hint
        self._answer(peer, next_index, reset=reset, success=success, echo=context.echo)

    def _answer(self, peer: int, next_index: int, *, reset: bool, success: bool, echo: float) -> None:
        if self._promises.forgotten:
            success, reset, echo = False, reset or self._link.installing, NEVER_HEARD
            if not reset:
                # A leader goes on behind the entries that it has sent by itself, and an answer would keep it in office
                # even if nobody else follows it.
                return
        self._link.say(peer, wire.Reply(self._link.term, next_index, reset, success, echo))


def _append(term: int, commit: int, prev: int, prev_term: int, entries: list[Entry]) -> dict[str, Any]:
    return {
        "type": "append_entries",
        "term": term,
        "commit_index": commit,
        "prevLogIdx": prev,
        "prevLogTerm": prev_term,
        "entries": entries,
    }
