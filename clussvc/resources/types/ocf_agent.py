"""OCF Agent: a resource agent as Pacemaker uses them.

The private properties beside those declared are the parameters of the agent. Its metadata tell which there are, how
long its actions take, and how deep its monitor can look; an agent that advises more time than the pending timeout gets
it.

Whether the service runs is asked of the agent's monitor alone: after a stop it must say that nothing runs (7). Some
never say so again once their service was killed, as they find its old files. So where none of its processes can live,
because they were killed or never started, a stop that succeeds is believed unless the monitor says that it runs.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.model.agents import INSTANCE, instance_name
from clussvc.model.copies import Leader
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.probes import Activity, Evidence
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import ocf_program as ocf
from clussvc.resources.types.base import STILL_RUNNING, Finished, Resource, ResourceType, text_property
from clussvc.resources.types.needs import may_come_with_a_disk
from clussvc.resources.types.ocf_calls import POLL_LIMIT_MS, AgentCalls, ask_agent, end_left, said_words
from clussvc.resources.types.ocf_filesystem import mounted_by, release_disk
from clussvc.resources.types.ocf_metadata import as_text
from clussvc.resources.types.trial import Trial

CHECK_LIMIT_MS: Final = 7_000
READY_LIMIT_MS: Final = 1_700
GRACE_S: Final = 1.0
"""How long the remaining users of a file system have to end after the stop of its agent."""
PROBE_LIMIT_MS: Final = 7_500
ASK_LIMIT_MS: Final = 9_000
"""How long the state may be asked for where nothing hurries."""
STOP_LIMIT_MS: Final = 2_500
"""How long the first stop may take where everything hurries."""
END_LIMIT_MS: Final = 1_000
"""How long each further stop may take then, once the processes are killed, and each question whether anything runs."""


class OcfAgent(ResourceType):
    """Private properties: Agent, CheckLevel, AdoptRunning, ResourceInstance, and the parameters of the agent."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="OCF Agent",
        description="A resource agent of the Open Cluster Framework, as Pacemaker runs them.",
        private=(
            PropertyInfo(
                name="Agent",
                kind="S",
                required=True,
                doc="Such as ocf:heartbeat:pgsql, heartbeat/pgsql or pgsql. Its parameters are further properties.",
            ),
            PropertyInfo(
                name="CheckLevel",
                kind="D",
                maximum=1000,
                doc="How deep is_alive looks (OCF_CHECK_LEVEL). By default as deep as the agent can.",
            ),
            PropertyInfo(
                name="AdoptRunning",
                kind="D",
                default=0,
                maximum=1,
                doc="0: a service that runs before the cluster has started it is stopped first. 1: it is taken over.",
            ),
            PropertyInfo(
                name=INSTANCE,
                kind="S",
                doc="OCF_RESOURCE_INSTANCE. Set to the name at creation; without it the agent gets the resource's id.",
            ),
        ),
        extensible=True,
        version=2,
    )
    runs_foreign_code: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._calls: AgentCalls | None = None
        self._started = False
        self._disk: Mapping[str, Any] = {}
        """The disk that the agent Filesystem has mounted; see :mod:`clussvc.resources.types.ocf_filesystem`."""
        self._ends = 0
        """How often it was terminated since then. From the second time on its processes have been killed."""
        self._gone = False
        """The agent has just said so, and nothing was started since."""
        self._depths: dict[int, bool] = {}
        """Deeper looks than the cheapest: whether they have succeeded since the service was started."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Names and kinds by the metadata, then the agent's own ``validate-all``, if this node has the agent."""
        agent, given = ocf.find_agent(str(values.get("Agent") or "")), _given(values)
        if (instance := _instance(values)) != instance_name(instance):
            return (f"{INSTANCE} is {instance!r}; use ASCII letters, digits, '_', and after the first also '.' or '-'",)
        if not agent.is_installed():
            return ()
        wrong = _problems(agent, given)
        if wrong or "validate-all" not in agent.metadata().timeouts_ms or _waits_for_a_disk(given):
            return wrong
        said = ask_agent(agent, given, "validate-all", CHECK_LIMIT_MS, instance)
        # The other answers speak of this node, which need not be an owner.
        if said.status not in (ocf.BAD_ARGUMENTS, ocf.NOT_CONFIGURED):
            return ()
        return (f"the agent {agent} does not take these values: it answers {said_words(said)}",)

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """The same on the owner, which has the agent even if the node that took the command has not.

        Where the resource is online its disk is mounted, so a missing file or program is a mistake too.
        """
        agent, given = ocf.find_agent(str(values.get("Agent") or "")), _given(values)
        if not agent.is_installed():
            return ()
        wrong = _problems(agent, given)
        if (
            wrong
            or "validate-all" not in agent.metadata().timeouts_ms
            or (_waits_for_a_disk(given) and not trial.online)
        ):
            return wrong
        said = ask_agent(agent, given, "validate-all", CHECK_LIMIT_MS, _instance(values))
        if said.status not in (ocf.CANNOT_RUN if trial.online else (ocf.BAD_ARGUMENTS, ocf.NOT_CONFIGURED)):
            return ()
        return (f"validate-all of the agent {agent} rejects these values: {said_words(said)}",)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the agent and its programs are there. It is only asked for the state of its service."""
        agent, given = ocf.find_agent(str(values.get("Agent") or "")), _given(values)
        if (wrong := _problems(agent, given)) or _waits_for_a_disk(given):
            return wrong
        said = ask_agent(agent, given, "monitor", READY_LIMIT_MS, _instance(values))
        if said.status not in ocf.CANNOT_RUN:
            return ()
        return (f"the agent {agent} cannot run its service on this node: it answers {said_words(said)}",)

    def check_again(self) -> None:
        """Only what the metadata tell: the agent's start looks at the rest itself."""
        if wrong := _problems(self._agent(), self._given()):
            raise ClusterError("bad-property", "; ".join(wrong))
        if self._agent().needs_leader and not self.resource.copies:
            way_out = "put it into a parallel group, and let a resource of type Leadership lead it"
            raise ClusterError("bad-property", f"the agent {self._agent()} serves only where it is promoted: {way_out}")

    def online(self) -> None:
        """Start the service."""
        calls = self._called()
        self._started = self._gone = False
        self._ends, self._depths = 0, {}
        self.resource.remember(calls.record(started=False))
        answer = calls.act("start")
        if answer.status != 0:
            raise ClusterError("agent-failed", f"start of the agent {calls.agent} answers {calls.words(answer)}")
        self._started = True
        self._disk = mounted_by(calls.agent.type, self._given())
        self.resource.remember({**calls.record(started=True), "disk": self._disk})

    def offline(self) -> None:
        """Stop the service in order."""
        if self._may_run():
            self._be_sure(self._called().act("stop"), ASK_LIMIT_MS)
        self._release(GRACE_S)

    def terminate(self) -> None:
        """Have the agent stop it in a short time. Its processes are not killed before that: agents look for them."""
        self._ends += 1
        if self._may_run():
            self._be_sure(self._called().call("stop", STOP_LIMIT_MS), END_LIMIT_MS)
        self._release(0)

    def _release(self, grace_s: float) -> None:
        release_disk(self._disk, grace_s, self.resource.log_warning)
        self._disk = {}
        self.resource.forget()

    def promote(self) -> None:
        """Have the agent do it."""
        if not self._agent().needs_leader:
            raise ClusterError("cannot-lead", f"the agent {self._agent()} cannot be promoted in this cluster")
        self._called().change_role("promote")

    def promotion_obstacle(self) -> str:
        """A negative or missing promotion score is how an agent reports that its data is stale."""
        return self._called().promotion_obstacle() if self._agent().needs_leader else ""

    def demote(self) -> None:
        """The same."""
        self._called().change_role("demote")

    def follow(self, leader: Leader) -> None:
        """Notify the agent."""
        self._called().follow(leader)

    def fitness(self) -> int | None:
        """The promotion score that the agent has set."""
        return self._called().score if self._agent().needs_leader else None

    def reload(self, changed: Sequence[str]) -> bool:
        """Have the agent take over parameters of which it says that it can; not a copy, which would forget its role."""
        if self.resource.copies:
            return False
        calls = AgentCalls(self.resource, self._agent(), self._given())
        known = [calls.metadata.parameters.get(name.casefold()) for name in changed]
        if "reload-agent" not in calls.metadata.timeouts_ms or not all(each and each.reloadable for each in known):
            return False
        answer = calls.call("reload-agent", POLL_LIMIT_MS)
        if answer.status != 0:
            raise ClusterError("agent-failed", f"reload of the agent {calls.agent} answers {calls.words(answer)}")
        self.resource.remember({**calls.record(started=True), "disk": self._disk})
        self._calls = calls
        return True

    def service_runs(self) -> bool:
        """Ask the agent."""
        if not self._gone:
            status = self._called().probe(ASK_LIMIT_MS).status
            self._gone = status == ocf.NOT_RUNNING or (status in ocf.CANNOT_RUN and not self._started)
        return not self._gone

    def find_running(self) -> str | Activity:
        """Run the agent's ``monitor`` as Pacemaker's probe does. An error may only mean that its disk is elsewhere."""
        agent, given = self._agent(), self._given()
        if not agent.is_installed():
            return ""
        # Without the property, the agent is known by the id of the resource; see AgentCalls.
        instance = text_property(self.resource, INSTANCE) or instance_name(self.resource.id)
        said = ask_agent(agent, given, "monitor", PROBE_LIMIT_MS, instance)
        if said.status in ocf.ALIVE:
            state = "promoted" if said.status in ocf.PROMOTED else "running"
            return f"the agent {agent} reports that its service is {state}"
        if said.status in (ocf.NOT_RUNNING, *ocf.CANNOT_RUN) or _waits_for_a_disk(given):
            return ""
        return Activity(text=f"the agent {agent} answers {said_words(said)}", evidence=Evidence.UNKNOWN)

    def looks_alive(self) -> bool:
        """The cheapest look that the agent offers."""
        calls = self._called()
        calls.look(calls.metadata.depths[0])
        return True

    def is_alive(self) -> bool:
        """The look that was configured, or the cheapest and then the deeper ones.

        Many agents want to be configured before they can look deeper, so such a look counts once it has succeeded.
        """
        calls, level = self._called(), self.resource.properties.get("CheckLevel")
        cheapest, *deeper = calls.metadata.depths
        calls.look(cheapest if level is None else int(str(level)))
        for depth in deeper if level is None else ():
            if self._depths.get(depth, True):
                self._look_deeper(calls, depth)
        return True

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Stop what a dead monitor has left running."""
        answers = end_left(record, END_LIMIT_MS)
        if answers is None:
            if record.get("started"):
                why = "was removed from this node while its service ran: install it again, so that it can stop that"
                raise ClusterError(STILL_RUNNING, f"the agent {record['agent']} {why}")
            return
        agent, stopped, looked = answers
        if not _says_gone(stopped.status, looked.status, killed=True):
            raise ClusterError(STILL_RUNNING, f"after its stop the agent {agent} answers {said_words(looked)}")
        release_disk(record.get("disk", {}), 0, lambda text: None)

    def _agent(self) -> ocf.Agent:
        return ocf.find_agent(text_property(self.resource, "Agent"))

    def _given(self) -> dict[str, str]:
        return _given({name: self.resource.properties[name] for name in self.resource.properties})

    def _called(self) -> AgentCalls:
        """The agent with the parameters with which it was started."""
        if self._calls is None:
            self._calls = AgentCalls(self.resource, self._agent(), self._given())
        return self._calls

    def _look_deeper(self, calls: AgentCalls, depth: int) -> None:
        try:
            calls.look(depth)
            self._depths[depth] = True
        except ClusterError as error:
            if self._depths.get(depth):
                raise
            self._depths[depth] = False
            self.resource.log_information(f"is_alive does without the look of depth {depth}: {error.message}")

    def _may_run(self) -> bool:
        """Whether there may be anything to stop. An agent that was never asked has started nothing."""
        self._gone = self._gone or self._calls is None
        return not self._gone

    def _be_sure(self, stopped: Finished, limit_ms: int) -> None:
        """After a stop. Raises ClusterError(``still-running``) unless the agent says that nothing runs."""
        calls = self._called()
        looked = calls.probe(limit_ms)
        if not _says_gone(stopped.status, looked.status, killed=self._ends > 1 or not self._started):
            raise ClusterError(
                STILL_RUNNING,
                f"stop of the agent {calls.agent} answers {calls.words(stopped)}, and then its monitor"
                f" {calls.words(looked)}",
            )
        self._gone = True


def _given(values: Mapping[str, PropertyValue]) -> dict[str, str]:
    """The parameters of the agent among these properties; an empty one counts as not set."""
    own = {known.name.casefold() for known in OcfAgent.info.private}
    given = {name: as_text(value) for name, value in values.items() if name.casefold() not in own}
    return {name: text for name, text in given.items() if text}


def _instance(values: Mapping[str, PropertyValue]) -> str:
    return str(values.get(INSTANCE) or "")


def _problems(agent: ocf.Agent, given: Mapping[str, str]) -> tuple[str, ...]:
    """What speaks against it by its metadata."""
    metadata = agent.metadata()
    return tuple(filter(None, (agent.refusal(given), *metadata.problems(str(agent), given))))


def _waits_for_a_disk(given: Mapping[str, str]) -> bool:
    """Whether what it is to look at may lie on a disk that another node has now."""
    return any(may_come_with_a_disk(value) for value in given.values())


def _says_gone(stopped: int, looked: int, *, killed: bool) -> bool:
    """Whether nothing runs, by the answers of stop and monitor; ``killed``: none of its processes can live."""
    if looked in ocf.ALIVE or not killed:
        return looked == ocf.NOT_RUNNING
    return stopped == 0 or looked in (ocf.NOT_RUNNING, *ocf.CANNOT_RUN)
