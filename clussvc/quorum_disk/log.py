"""The log on a quorum disk: one node's part, without a device, a clock or a socket.

What the device answers, what other nodes say and the time go in; what is to be done comes out of
:meth:`QuorumDiskLog.take`. Here the parts are put together: ``tasks`` says which request the device is given next,
``slots`` and ``reservation`` are this node's place on the disk, ``contest`` and ``office`` win the ownership and keep
it, ``reading`` and ``writing`` are the log there, ``followers`` and ``following`` are the two ends of what the owner
and the others say to each other.

Invariants:

* an entry is applied, answered and sent to others only after the device has said that it is durable, and only while the
  owner's hold runs at that moment. What was written and is not answered so may or may not come to be: it is unknown;
* a hold is counted from the moment at which the request to write the slot was given away, and it counts only when a
  reading begun after that writing has shown no contest for a later epoch;
* the log goes on only where it was read to its end: a damaged one is never taken over;
* the log has a last entry when the cluster changes to another quorum: whoever has applied it *retires* (owns, grants,
  appends, applies and contests no more); if it held the disk it gives it free (docs/decisions/change-of-quorum.md);
* every node applies every entry, in order, without gaps, and only on top of the same history. A node whose history
  differs from the owner's, or that meets a second owner, raises Diverged (docs/decisions/quorum-disk.md).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, assert_never

from clussvc.model.ids import NodeId
from clussvc.model.quorum import NODE_NUMBER_MAX
from clussvc.model.settings import DiskTiming
from clussvc.quorum_disk import layout
from clussvc.quorum_disk.followers import Followers
from clussvc.quorum_disk.following import Following
from clussvc.quorum_disk.history import History
from clussvc.quorum_disk.layout import BATCH_BYTES_MAX, Superblock
from clussvc.quorum_disk.messages import (
    Answer,
    DiskAction,
    DiskFailed,
    Done,
    Entries,
    Fate,
    Forward,
    Have,
    Image,
    Leading,
    LogMark,
    LogMessage,
    SlotWritten,
    StateMachine,
)
from clussvc.quorum_disk.office import Office
from clussvc.quorum_disk.proposals import Forwarded, Waiting
from clussvc.quorum_disk.tasks import Outbox, Present
from clussvc.quorum_disk.tenure import Role, Tenure
from clussvc.quorum_disk.writing import LEFT

if TYPE_CHECKING:
    import random

FORWARDED_MS = 10_000
"""How long the command of another node may wait for the disk."""


class QuorumDiskLog:
    """See the module. Not thread-safe: one thread owns it. ``now_ms`` never goes back."""

    def __init__(
        self,
        *,
        node: NodeId,
        boot: int,
        key: int,
        superblock: Superblock,
        timing: DiskTiming,
        state: StateMachine,
        index: int,
        log_bytes_max: int,
        rng: random.Random,
        now_ms: int,
        born_ms: int | None = None,
        reset_log: bool = False,
        standby_reads: bool = True,
    ) -> None:
        """``key``: of persistent reservations; 0 when the device has none. ``index``: what ``state`` holds already.
        ``born_ms``: when the node was started, if that was before now: it changes to this disk while it runs.
        ``reset_log``: if the log turns out to be damaged, go on with ``state``.
        ``standby_reads``: whether a node can read the disk while another one owns it."""
        assert 1 <= node <= NODE_NUMBER_MAX
        self._node = node
        self._boot = boot
        self._present = Present(now_ms=now_ms, timing=timing)
        self._out = Outbox()
        self._tenure = Tenure()
        self._forwarded = Forwarded(self._present, boot)
        self._history = History(state, index, applied=self._forwarded.applied)
        self._followers = Followers(self._present, self._tenure, self._history, self._out)
        self._following = Following(self._present, self._history, self._forwarded, self._out)
        self._office = Office(
            node,
            self._present,
            self._tenure,
            self._history,
            self._followers,
            self._following,
            self._out,
            block=superblock,
            boot=boot,
            born_ms=now_ms if born_ms is None else born_ms,
            key=key,
            log_bytes_max=log_bytes_max,
            reset_log=reset_log,
            standby_reads=standby_reads,
            rng=rng,
        )

    # --- what goes in -----------------------------------------------------------------------------------------------

    def answered(self, answer: bytes | DiskFailed, *, now_ms: int) -> None:
        """What the device says to the request under way; empty for everything but a read."""
        self._turn(now_ms)
        self._office.answered(answer)
        self._pump()

    def tick(self, *, now_ms: int) -> None:
        """Time has passed, and everything that has arrived was taken in."""
        self._turn(now_ms)
        if self._following.leader not in (None, self._node) and self._following.unheard:
            self._following.follow_nobody()
        self._pump()

    def contest(self, *, wanted: bool, client_networks: int, now_ms: int) -> None:
        """Whether this node is to look after the disk, since it does not hear the owner, and to take it if it can;
        and how many networks of clients work here."""
        self._turn(now_ms)
        if wanted and not self._present.contest_wanted:
            self._office.look_now()
        self._present.contest_wanted, self._present.client_networks = wanted, client_networks
        self._pump()

    def give_back(self, *, now_ms: int) -> None:
        """This node holds nothing and grants nothing any more: let another one have the disk."""
        self._turn(now_ms)
        self._office.give_back()
        self._pump()

    def set_log_bytes(self, log_bytes_max: int, *, now_ms: int) -> None:
        """Let the log grow so far from now on before an image replaces it."""
        self._turn(now_ms)
        self._office.writer.limit(log_bytes_max)
        self._pump()

    def set_timing(self, timing: DiskTiming, *, now_ms: int) -> None:
        """Use other timings from now on; a hold that runs keeps its end."""
        self._turn(now_ms)
        self._present.timing = timing
        self._pump()

    def propose(self, command: bytes, *, timeout_ms: int, done: Done, now_ms: int) -> None:
        """Have a command appended; ``done`` is told what became of it."""
        self._turn(now_ms)
        leader = self._following.leader
        waiting = Waiting(command=command, done=done, deadline_ms=now_ms + timeout_ms)
        if self._history.retired:
            done(Fate.NOT_APPLIED, LEFT)
        elif layout.batch_room([command]) > BATCH_BYTES_MAX:
            done(Fate.NOT_APPLIED, f"a command of {len(command)} bytes is too long for the log")
        elif self._tenure.role is Role.OWNER:
            self._office.writer.enqueue(waiting)
        elif leader is None or leader not in self._followers:
            done(Fate.NOT_APPLIED, "no owner of the quorum disk is known")
        elif self._forwarded.full:
            done(Fate.NOT_APPLIED, "too many proposals of this node wait already")
        else:
            request = self._forwarded.add(waiting)
            self._followers.send(leader, Forward(boot=self._boot, request=request, command=command))
        self._pump()

    def peer_connected(self, node: NodeId, *, now_ms: int) -> None:
        """Another node can be reached."""
        self._turn(now_ms)
        if self._history.retired:
            return
        self._followers.connect(node)
        if self._tenure.role is Role.OWNER:
            self._followers.tell_leading(node)
        self._pump()

    def peer_disconnected(self, node: NodeId, *, now_ms: int) -> None:
        """Another node cannot be reached any more."""
        self._turn(now_ms)
        self._followers.disconnect(node)
        if node == self._following.leader:
            self._following.follow_nobody()
        self._pump()

    def received(self, sender: NodeId, message: LogMessage, *, now_ms: int) -> None:
        """Another node says something; ``sender`` is authenticated."""
        self._turn(now_ms)
        if self._history.retired and not isinstance(message, Forward):
            return
        match message:
            case Leading():
                self._led(sender, message.epoch)
            case Entries():
                self._take_entries(sender, message)
            case Image():
                self._take_image(sender, message)
            case Have():
                if self._tenure.role is Role.OWNER:
                    self._followers.confirm(sender, message)
            case Forward():
                self._take_forward(sender, message)
            case Answer():
                self._forwarded.answered(message, applied_index=self._history.index)
            case LogMark():
                if (sender, message.epoch) == (self._following.leader, self._following.epoch):
                    self._history.check_mark(message.index, message.mark)
            case SlotWritten():
                if (sender, message.epoch) == (self._following.leader, self._following.epoch):
                    self._present.owner_wrote = sender, message.counter
            case _:
                assert_never(message)
        self._pump()

    # --- what comes out ---------------------------------------------------------------------------------------------

    def take(self) -> list[DiskAction]:
        """What is to be done, in order."""
        return self._out.take()

    @property
    def deadline_ms(self) -> int:
        """When the next :meth:`tick` is due."""
        now_ms = self._present.now_ms
        return max(now_ms + 1, min([now_ms + 1_000, *self._office.deadlines_ms, *self._forwarded.deadlines_ms]))

    @property
    def role(self) -> Role:
        """What this node is to the disk now."""
        return self._tenure.role

    @property
    def epoch(self) -> int:
        """The ownership under which this node acts, or did last."""
        return self._tenure.epoch

    @property
    def index(self) -> int:
        """The last entry that this node has applied."""
        return self._history.index

    @property
    def finished(self) -> bool:
        """Whether the last entry is applied, and nothing is left to be done."""
        return self._history.retired and self._office.idle

    @property
    def leader(self) -> NodeId | None:
        """Who owns the disk, as far as is known."""
        return self._following.leader

    # --- time -------------------------------------------------------------------------------------------------------

    def _turn(self, now_ms: int) -> None:
        """Time passes before everything else: a hold that is over is over."""
        assert now_ms >= self._present.now_ms, (now_ms, self._present.now_ms)
        self._present.now_ms = now_ms
        if self._tenure.role is not Role.FOLLOWING and now_ms >= self._tenure.hold_until_ms:
            self._office.lose("the quorum disk did not answer in time, so this node's hold on it has ended")
        self._forwarded.expire()
        self._office.writer.expire()

    def _pump(self) -> None:
        """Begin what is due, and give the device its next request."""
        self._office.begin_due()
        if self._tenure.role is Role.OWNER:
            self._followers.serve()
        self._office.ask()

    # --- what other nodes say ---------------------------------------------------------------------------------------

    def _led(self, sender: NodeId, epoch: int) -> bool:
        """The sender says that it is the owner; False if a later one is known."""
        role = self._tenure.role
        if self._check_rival(sender, epoch):
            return False
        # A restored disk may have an owner with an earlier epoch than this node has seen.
        leaderless = role is Role.FOLLOWING and self._following.leader is None and self._following.unheard
        if (epoch < self._following.epoch and not leaderless) or (role is Role.OWNER and epoch <= self._tenure.epoch):
            return False
        if role is not Role.FOLLOWING and epoch > self._tenure.epoch:
            self._office.lose("another node owns the quorum disk")
        self._following.hear()
        self._following.follow(sender, epoch)
        self._followers.send(sender, Have(epoch=epoch, index=self._history.index))
        return True

    def _check_rival(self, sender: NodeId, epoch: int) -> bool:
        """Whether the sender is a second owner that takes precedence: the later epoch, then the lower node number."""
        rival = self._office.defends and (epoch, self._node) > (self._tenure.epoch, sender)
        if rival:
            self._office.meet_rival(sender)
        return rival

    def _leads_us(self, sender: NodeId, epoch: int) -> bool:
        if (sender, epoch) != (self._following.leader, self._following.epoch):
            return self._led(sender, epoch)
        self._following.hear()
        return True

    def _take_entries(self, sender: NodeId, entries: Entries) -> None:
        history = self._history
        if self._leads_us(sender, entries.epoch) and entries.first_index <= history.index + 1:
            for number, command in enumerate(entries.commands):
                if entries.first_index + number == history.index + 1 and not history.retired:
                    history.apply(history.index + 1, command)
            self._followers.send(sender, Have(epoch=entries.epoch, index=history.index))
            if history.retired:
                self._office.retire()

    def _take_image(self, sender: NodeId, image: Image) -> None:
        if self._leads_us(sender, image.epoch) and self._following.take(image):
            self._followers.send(sender, Have(epoch=image.epoch, index=self._history.index))

    def _take_forward(self, sender: NodeId, forward: Forward) -> None:
        def done(fate: Fate, detail: str) -> None:
            answer = Answer(boot=forward.boot, request=forward.request, fate=fate, index=waiting.index, detail=detail)
            self._followers.send(sender, answer)

        waiting = Waiting(command=forward.command, done=done, deadline_ms=self._present.now_ms + FORWARDED_MS)
        if self._tenure.role is not Role.OWNER:
            done(Fate.NOT_APPLIED, "this node does not own the quorum disk")
        elif layout.batch_room([forward.command]) > BATCH_BYTES_MAX:
            done(Fate.NOT_APPLIED, "the command is too long for the log")
        else:
            self._office.writer.enqueue(waiting)
