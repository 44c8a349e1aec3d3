"""The actions of an OCF agent, called for a resource or for a mere question."""

from __future__ import annotations

import contextlib
import os
import re
import tempfile
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.model.agents import INSTANCE, describe_score
from clussvc.model.copies import Leader, Standing
from clussvc.model.errors import ClusterError
from clussvc.resources.types import ocf_program as ocf
from clussvc.resources.types import ocf_roles as roles
from clussvc.resources.types.asked_program import Said, ask_program
from clussvc.resources.types.base import CANNOT_ASK, Finished, Resource, text_property
from clussvc.resources.types.ocf_stand_ins import make_stand_ins, take_unanswered

SPARE: Final = 0.9
"""The part of a limit that an agent gets, so that what went wrong can still be said."""
POLL_LIMIT_MS: Final = 27_000
FOLLOW_LIMIT_MS: Final = 10_000
"""Some wait until they have all data, and cannot be promoted meanwhile. They are told again."""
EVERY_MS: Final = 10_000
"""How often a monitor is repeated, as agents are told: whether it is repeated at all is what they look at."""


class AgentCalls:
    """One agent with its parameters, in the hands of a resource."""

    def __init__(self, resource: Resource, agent: ocf.Agent, given: Mapping[str, str]) -> None:
        """Raises what ``Agent.metadata`` raises."""
        self._resource = resource
        self.agent = agent
        self.metadata = agent.metadata()
        identifier = re.sub(r"[^A-Za-z0-9_-]", "-", resource.id)
        # A resource created below functional level 2 has no such property, and keeps the identity it has always had.
        instance = text_property(resource, INSTANCE) or identifier
        self._folder = resource.run_folder / f"ocf-{identifier}"
        spelled = self.metadata.spelled(given)
        self._environment = agent.environment(instance, spelled, resource.node_name, self._folder)
        self._instance = instance
        self._promoted: bool | None = None
        """None: it is no copy."""
        self._reported_score: int | None = None
        if resource.instance:
            count = max(resource.instances, resource.copies, resource.instance)
            self._environment |= roles.of_clone(count, resource.instance, promotable=agent.needs_leader)
        if agent.needs_leader:
            self._promoted = False
            make_stand_ins(self._folder)
            roles.show_leader(self._folder, instance, None)

    def record(self, *, started: bool) -> dict[str, Any]:
        """What ``end_left`` needs."""
        return {"agent": str(self.agent), "environment": self._environment, "started": started}

    def act(self, action: str) -> Finished:
        """Start or stop: it has the time that its metadata ask for, or the pending timeout if that is longer.

        It has all of that, however long the questions before it took.
        """
        advised_ms = self.metadata.timeouts_ms.get(action, 0)
        with _progress(self._resource):
            return self.call(action, max(advised_ms, int(self._resource.pending_timeout_ms * SPARE)))

    def look(self, depth: int) -> None:
        """Have it look at its service. Raises ClusterError(``not-alive``)."""
        limit_ms = min(POLL_LIMIT_MS, int(self._resource.pending_timeout_ms * SPARE))
        answer = self.call("monitor", limit_ms, depth=depth, every_ms=EVERY_MS)
        self._report_score()
        if answer.status not in ocf.ALIVE:
            raise ClusterError("not-alive", f"monitor of the agent {self.agent} answers {self.words(answer)}")
        if self._promoted is not None and self._promoted != (answer.status in ocf.PROMOTED):
            told = "is not promoted though it leads" if self._promoted else "is promoted though it does not lead"
            raise ClusterError("not-alive", f"the agent {self.agent} says that its service {told}")

    def change_role(self, action: str) -> None:
        """``promote`` or ``demote`` between its two notices; the agent's monitor has to confirm it."""
        roles.show_leader(self._folder, self._instance, None)
        if action == "promote":
            self._notify("post", "demote", "another")  # Some take up then what they have received and not applied.
        self._notify("pre", action, self._resource.node_name)
        self._succeed(action, self.act(action))
        self._notify("post", action, self._resource.node_name)
        self._promoted = action == "promote"
        self.look(self.metadata.depths[0])

    def follow(self, leader: Leader) -> None:
        """Tell it that another one was promoted."""
        roles.show_leader(self._folder, self._instance, leader)
        for when in ("pre", "post"):
            self._notify(when, "promote", leader.node, FOLLOW_LIMIT_MS)

    @property
    def score(self) -> int:
        """How much it wants to be promoted."""
        if self.agent.type == "mariadb":
            return roles.gtid_score(self._folder, self._instance)
        return roles.score(self._folder)

    def promotion_obstacle(self) -> str:
        """Why the agent does not want to be promoted now; empty if it does. Runs ``monitor``, which sets the score."""
        self.look(self.metadata.depths[0])
        if (score := self.score) >= 0:
            return ""
        return f"the agent {self.agent} has {describe_score(score)}{self._unanswered()}"

    def _report_score(self) -> None:
        """Report a changed score at once, so that the planner does not act on the one from before the last poll."""
        if self._promoted is not None and (score := self.score) != self._reported_score:
            self._reported_score = score
            self._resource.tell_standings([Standing(node=self._resource.node_name, fitness=score)])

    def _notify(self, when: str, operation: str, node: str, limit_ms: int = POLL_LIMIT_MS) -> None:
        if "notify" in self.metadata.timeouts_ms:
            self._succeed("notify", self.call("notify", limit_ms, more=roles.of_notice(when, operation, node)))

    def _succeed(self, action: str, answer: Finished) -> None:
        if answer.status != 0:
            raise ClusterError("agent-failed", f"{action} of the agent {self.agent} answers {self.words(answer)}")

    def probe(self, limit_ms: int) -> Finished:
        """What it says of a service that may or may not run. Raises ClusterError(``cannot-ask``)."""
        try:
            return self.call("monitor", limit_ms)
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            raise ClusterError(CANNOT_ASK, error.message, retryable=True) from error

    def call(
        self, action: str, limit_ms: int, *, depth: int = 0, every_ms: int = 0, more: Mapping[str, str] | None = None
    ) -> Finished:
        """Any action. Raises what ``Resource.run`` raises."""
        make_stand_ins(self._folder)
        with contextlib.suppress(OSError):
            ocf.STATE_FOLDER.mkdir(mode=0o1755, exist_ok=True)
        told = ocf.of_action(action, limit_ms, depth=depth, every_ms=every_ms)
        words = [str(self.agent.path), action]
        return self._resource.run(words, limit_ms=limit_ms, environment={**self._environment, **told, **(more or {})})

    def words(self, answer: Finished) -> str:
        """An answer for people."""
        return ocf.explained(answer.status, answer.output) + self._unanswered()

    def _unanswered(self) -> str:
        asked = take_unanswered(self._folder)
        return f"; it has asked Pacemaker, which does not run here: {asked}" if asked else ""


def ask_agent(agent: ocf.Agent, given: Mapping[str, str], action: str, limit_ms: int, instance: str = "") -> Said:
    """An action that changes nothing, without a resource. Many agents find their service by ``instance``."""
    with tempfile.TemporaryDirectory(prefix="clussvc-ocf-") as folder:
        make_stand_ins(Path(folder))
        environment = agent.environment(instance or "question", agent.metadata().spelled(given), "", Path(folder))
        if agent.needs_leader:
            environment |= roles.of_clone(2, 1, promotable=True)
        return _ask(agent, environment, action, limit_ms)


def end_left(record: Mapping[str, Any], limit_ms: int) -> tuple[ocf.Agent, Said, Said] | None:
    """Stop what a dead monitor has left running: the answers of stop and monitor; None: the agent is gone, too."""
    agent, environment = ocf.find_agent(str(record["agent"])), dict(record["environment"])
    if not agent.is_installed():
        return None
    with contextlib.suppress(OSError):
        make_stand_ins(Path(environment["HA_SBIN_DIR"]))
    stopped = _ask(agent, environment, "stop", limit_ms)
    return agent, stopped, _ask(agent, environment, "monitor", limit_ms)


def said_words(said: Said) -> str:
    """An answer for people."""
    if said.endless:
        return "without end, and was killed"
    return ocf.explained(said.status, (said.output + b"\n" + said.errors).decode(errors="replace"))


def _ask(agent: ocf.Agent, environment: Mapping[str, str], action: str, limit_ms: int) -> Said:
    told = {**os.environ, **environment, **ocf.of_action(action, limit_ms)}
    return ask_program([str(agent.path), action], told, limit_ms)


@contextlib.contextmanager
def _progress(resource: Resource) -> Iterator[None]:
    """Keep the pending timeout from passing meanwhile."""
    over = threading.Event()

    def tell() -> None:
        checkpoint = 0
        while not over.wait(resource.pending_timeout_ms / 4000):
            checkpoint += 1
            resource.report_progress(checkpoint)

    thread = threading.Thread(target=tell, name="ocf-progress", daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
