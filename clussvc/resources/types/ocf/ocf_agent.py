"""OCF Agent resource type: runs an Open Cluster Framework resource agent as Pacemaker does.

All private properties other than the declared ones are parameters of the agent. The agent's metadata list its
parameters, the timeouts of its actions and the depths of its monitor action. An agent that advises a timeout longer
than the pending timeout gets it.

Only the agent's monitor action determines whether the service runs: after a stop it must return 7 (not running). Some
agents never do so once their service was killed, because they find its stale files. If none of the service's processes
can be alive, because they were killed or never started, a successful stop is therefore trusted unless monitor reports
the service as running.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.ocf_agents import (
    INSTANCE,
    META_ATTRIBUTES,
    POSITION_COMMAND,
    START_DELAY,
    TIMEOUTS,
    agent_type,
    instance_name,
    is_validated,
    notification_problem,
)
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.model.resources.replicas import Primary
from clussvc.model.resources.traits import Capability
from clussvc.plugin.types.base import ADOPTS, STILL_RUNNING, Finished, Resource, ResourceType, text_property
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import may_come_with_a_disk
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.ocf import paf
from clussvc.resources.types.ocf import program as ocf
from clussvc.resources.types.ocf.actions import (
    WAIT_MS_MAX,
    AgentActions,
    describe_result,
    query_agent,
    stop_after_crash,
)
from clussvc.resources.types.ocf.change_checks import agent_verdicts, initial_identity
from clussvc.resources.types.ocf.claims import agent_claims
from clussvc.resources.types.ocf.filesystem import mounted_by, release_disk
from clussvc.resources.types.ocf.lifecycle import Lifecycle
from clussvc.resources.types.ocf.meta_attributes import parse_meta_attributes
from clussvc.resources.types.ocf.metadata import Metadata, as_text
from clussvc.resources.types.ocf.positions import SERVERS, Server, query_position
from clussvc.resources.types.ocf.refusals import refusal_in
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change, ResourceView
from clussvc.system.syscalls import monotonic_ms

VALIDATE_TIMEOUT_MS: Final = 7_000
READY_TIMEOUT_MS: Final = 1_700
GRACE_S: Final = 1.0
"""Grace period for the remaining users of a file system after its agent has stopped."""
PROBE_TIMEOUT_MS: Final = 7_500
MONITOR_TIMEOUT_MS: Final = 9_000
"""Timeout for a probe before a start or after a stop, unless MonitorTimeout is set."""
URGENT_STOP_TIMEOUT_MS: Final = 2_500
"""Timeout for the first stop of a termination."""
RETRY_STOP_TIMEOUT_MS: Final = 1_000
"""Timeout for each further stop of a termination, after the processes were killed, and for each confirming monitor."""


class OcfAgent(ResourceType):
    """An OCF agent. Its parameters are private properties, beside the declared ones."""

    limits_promotions: ClassVar[bool] = True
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
                doc="The monitor depth of is_alive (OCF_CHECK_LEVEL). By default, all depths that the agent supports.",
            ),
            PropertyInfo(
                name="AdoptRunning",
                kind="D",
                default=0,
                maximum=1,
                doc="0: a service that is already running is stopped first. 1: it is adopted.",
            ),
            PropertyInfo(
                name=INSTANCE,
                kind="S",
                doc="OCF_RESOURCE_INSTANCE. Set to the name at creation; without it the agent gets the resource's id.",
                state="learned",
            ),
            PropertyInfo(
                name=META_ATTRIBUTES,
                kind="M",
                doc="Pacemaker's meta attributes as name=value, such as notify=true or promoted-max=3.",
            ),
            PropertyInfo(
                name=POSITION_COMMAND,
                kind="S",
                doc="A shell command that prints the replication position of an instance, to verify planned moves.",
                syntax="command",
            ),
            PropertyInfo(
                name=START_DELAY, kind="D", doc="Milliseconds after a start in which monitor is not run.", unit="ms"
            ),
            *(
                PropertyInfo(
                    name=name, kind="D", doc=f"Milliseconds that the agent's {action} action may take.", unit="ms"
                )
                for action, name in TIMEOUTS.items()
            ),
        ),
        extensible=True,
        version=3,
        capabilities=(Capability.RUNS_ANY_PROGRAM, Capability.PROMOTED_BY_SCORE),
    )
    suspension_limits = "An agent may change anything on its node, and OCF has no action that suspends it."
    runs_foreign_code: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._calls: AgentActions | None = None
        self._lifecycle: Lifecycle | None = None
        self._probed = ocf.NOT_RUNNING
        """The status of the latest probe."""
        self._adopted = False
        """Whether the service was adopted, so that killing the resource's processes does not stop it."""
        self._monitor_from_ms = 0
        self._timed_out: ClusterError | None = None
        """The timeout of ``looks_alive``, for which ``is_alive`` does not wait a second time."""
        self._started = False
        self._disk: Mapping[str, Any] = {}
        """The disk that the Filesystem agent has mounted; see :mod:`.filesystem`."""
        self._terminations = 0
        """Number of calls of ``terminate`` since the start. From the second call on, the processes have been killed."""
        self._known_stopped = False
        """Whether the agent has reported the service as stopped, and nothing was started since."""
        self._depths: dict[int, bool] = {}
        """For each monitor depth beyond the lowest, whether it has succeeded since the service was started."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check names and kinds against the metadata and run ``validate-all``, if this node has the agent."""
        agent, parameters = ocf.find_agent(str(values.get("Agent") or "")), _agent_parameters(values)
        if (instance := _instance(values)) != instance_name(instance):
            return (f"{INSTANCE} is {instance!r}; use ASCII letters, digits, '_', and after the first also '.' or '-'",)
        if problem := notification_problem(values):
            return (problem,)
        if values.get(POSITION_COMMAND) and agent.type in (*SERVERS, paf.AGENT):
            return (f"moves of the agent {agent} are verified already; remove {POSITION_COMMAND}",)
        if not agent.is_installed():
            return ()
        parse_meta_attributes(agent, values.get(META_ATTRIBUTES))
        problems = _problems(agent, parameters, values)
        if problems or not _runs_validate_all(agent, values) or _waits_for_a_disk(parameters):
            return problems
        result = query_agent(agent, parameters, "validate-all", VALIDATE_TIMEOUT_MS, values)
        # The other statuses concern this node, which may not be a possible owner.
        if result.status not in (ocf.BAD_ARGUMENTS, ocf.NOT_CONFIGURED):
            return ()
        return (f"the agent {agent} rejects these values: it returned {describe_result(result)}",)

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Repeat ``check`` on the owner, which has the agent even if the node that received the command does not.

        Where the resource is online its disk is mounted, so a missing file or program is an error too.
        """
        agent, parameters = ocf.find_agent(str(values.get("Agent") or "")), _agent_parameters(values)
        if not agent.is_installed():
            return ()
        problems = _problems(agent, parameters, values)
        if trial.online and trial.changed and not problems:
            trial.remark(Remark.RELOADS if _can_reload(agent.metadata(), trial.changed) else Remark.CANNOT_RELOAD)
        if problems or not _runs_validate_all(agent, values) or (_waits_for_a_disk(parameters) and not trial.online):
            return problems
        result = query_agent(agent, parameters, "validate-all", VALIDATE_TIMEOUT_MS, values)
        if result.status not in (ocf.CANNOT_RUN if trial.online else (ocf.BAD_ARGUMENTS, ocf.NOT_CONFIGURED)):
            return ()
        return (f"validate-all of the agent {agent} rejects these values: {describe_result(result)}",)

    @classmethod
    def claims(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Claim what the parameters of a well-known agent name."""
        return list(agent_claims(agent_type(values), _agent_parameters(values)))

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Check the identity, and the properties that need a functional level."""
        return agent_verdicts(change)

    @classmethod
    def initial_values(cls, resource: ResourceView) -> Mapping[str, PropertyValue]:
        """Return the identity."""
        return initial_identity(resource)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the agent and its programs are installed. Only its monitor action is run."""
        agent, parameters = ocf.find_agent(str(values.get("Agent") or "")), _agent_parameters(values)
        if (problems := _problems(agent, parameters, values)) or _waits_for_a_disk(parameters):
            return problems
        try:
            result = query_agent(agent, parameters, "monitor", READY_TIMEOUT_MS, values)
        except ClusterError as error:
            allowed_ms = int(str(values.get(TIMEOUTS["monitor"]) or MONITOR_TIMEOUT_MS))
            if error.code == "command-stuck" and allowed_ms > READY_TIMEOUT_MS:
                return ()
            raise
        if result.status not in ocf.CANNOT_RUN:
            return ()
        return (f"the agent {agent} cannot run its service: it returned {describe_result(result)}",)

    def check_again(self) -> None:
        """Check only against the metadata. The agent's start validates the rest."""
        values = {name: self.resource.properties[name] for name in self.resource.properties}
        if problems := _problems(self._agent(), self._parameters(), values):
            raise ClusterError("bad-property", "; ".join(problems))
        resource = self.resource
        meta = parse_meta_attributes(self._agent(), resource.properties.get(META_ATTRIBUTES), resource.instances)
        if meta.promotes_all and (resource.copies or not 0 < resource.instances <= meta.promoted_max):
            remedy = "put it in a parallel group, without a Leadership"
            if resource.instances > meta.promoted_max:
                remedy = f"raise promoted-max to {resource.instances}, or lower MaxInstances to {meta.promoted_max}"
            raise ClusterError("bad-property", f"every instance of the agent {self._agent()} is promoted: {remedy}")
        if meta.promotable and not meta.promotes_all and not resource.copies:
            remedy = "put it in a parallel group, and promote it with a resource of type Leadership"
            raise ClusterError("bad-property", f"the agent {self._agent()} works only when it is promoted: {remedy}")

    def online(self) -> None:
        """Start the service, or adopt it. If all instances are promoted, also promote it."""
        calls = self._actions()
        adopts = text_property(self.resource, ADOPTS) == "1" and not self._known_stopped
        self._adopted = adopts and self._probed in ocf.ALIVE
        self._started = self._known_stopped = calls.urgent = False
        self._terminations, self._depths = 0, {}
        self._lifecycle = lifecycle = Lifecycle(self.resource, calls)
        self._remember()
        self.stop_during_start = "offline"
        if self._adopted:
            lifecycle.adopt(promoted=self._probed in ocf.PROMOTED)
        else:
            lifecycle.start()
            self._monitor_from_ms = monotonic_ms() + int(text_property(self.resource, START_DELAY) or 0)
        self._started = True
        self._disk = mounted_by(calls.agent.type, self._parameters())
        if calls.agent.type == "Filesystem":
            self.resource.report_disk_protection(not self._disk)  # The agent takes no reservation or lock.
        self._remember()
        if calls.meta.promotes_all:
            lifecycle.promote_when_ready()

    def _remember(self) -> None:
        record = self._actions().record(started=self._started)
        self.resource.remember({**record, "disk": self._disk, "adopted": self._adopted})

    def offline(self) -> None:
        """Stop the service cleanly."""
        if self._may_run():
            calls = self._actions()
            stopped = calls.run_long_action("stop") if self._lifecycle is None else self._lifecycle.stop()
            self._confirm_stopped(stopped, calls.timeout_ms("monitor", MONITOR_TIMEOUT_MS))
        self._release(GRACE_S)

    def terminate(self) -> None:
        """Run the agent's stop with a short timeout. Its processes are not killed first, because agents look
        for them.
        """
        self._terminations += 1
        self.close()
        if self._may_run():
            calls = self._actions()
            calls.urgent = True
            if not paf.has_crashed(calls.environment):
                self._confirm_stopped(calls.call("stop", URGENT_STOP_TIMEOUT_MS), RETRY_STOP_TIMEOUT_MS)
        self._release(0)

    def close(self) -> None:
        """Stop receiving notifications."""
        if self._lifecycle is not None:
            self._lifecycle.leave()

    def _release(self, grace_s: float) -> None:
        release_disk(self._disk, grace_s, self.resource.report_event)
        self._disk = {}
        self.resource.forget()

    def promote(self) -> None:
        """Run the agent's promote action."""
        if not self._actions().meta.promotable or self._actions().meta.promotes_all:
            raise ClusterError("cannot-lead", f"the agent {self._agent()} cannot be promoted by a Leadership")
        self._run().promote()

    def promotion_obstacle(self) -> str:
        """Report a negative or missing promotion score, by which an agent indicates that its data is stale."""
        return self._run().promotion_obstacle() if self._actions().meta.promotable else ""

    def demote(self) -> None:
        """Run the agent's demote action."""
        self._run().demote()

    def follow(self, leader: Primary) -> None:
        """Notify the agent of a new primary."""
        self._run().follow(leader)

    def fitness(self) -> int | None:
        """Return the promotion score that the agent has set."""
        return self._run().score if self._actions().meta.promotable else None

    @property
    def verifies_promotions(self) -> bool:
        """True for pgsqlms, which looks for the shutdown checkpoint in a switchover and recovers a crashed primary."""
        return self._actions().agent.type == paf.AGENT

    def replication_position(self) -> str | None:
        """Query the server of a known agent, or run PositionCommand."""
        if command := text_property(self.resource, POSITION_COMMAND):
            return query_position(self.resource, command, self._actions().environment)
        return self._server().position()

    def has_position(self, position: str) -> bool:
        """Query the server of a known agent, or compare the output of PositionCommand."""
        if text_property(self.resource, POSITION_COMMAND):
            return super().has_position(position)
        return self._server().has_position(position)

    def replication_problem(self) -> str:
        """Query the server of a known agent."""
        return self._server().problem()

    def stop_following(self) -> None:
        """Disconnect a server that would copy the restarted primary."""
        if self._server().copies_empty_primary:
            self._run().stop_following()

    def _server(self) -> Server:
        calls = self._actions()
        return SERVERS.get(calls.agent.type, Server)(self.resource, calls.environment)

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply changed timeouts, and run ``reload-agent`` if all other changes are to reloadable parameters."""
        calls = self._actions()
        if not _can_reload(calls.metadata, changed):
            return False
        if _without_times(changed):
            calls.set_parameters(self._parameters())
            calls.reload()
            self._remember()
        return True

    def health_check_timeout_ms(self) -> int:
        """Allow for every action of one health check, and for the notifications that may run between them."""
        calls = self._actions()
        notifications_ms = 2 * self.resource.instances * calls.timeout_ms("notify")
        return min((len(calls.metadata.depths) + 2) * calls.timeout_ms("monitor") + notifications_ms, WAIT_MS_MAX)

    def service_runs(self) -> bool:
        """Run the agent's monitor action, unless the service is known to be stopped."""
        if not self._known_stopped:
            calls = self._actions()
            limit_ms = MONITOR_TIMEOUT_MS if calls.urgent else calls.timeout_ms("monitor", MONITOR_TIMEOUT_MS)
            status = self._probed = calls.probe(limit_ms).status
            self._known_stopped = status == ocf.NOT_RUNNING or (status in ocf.CANNOT_RUN and not self._started)
        return not self._known_stopped

    def find_running(self) -> str | Activity:
        """Run the agent's ``monitor`` as Pacemaker's probe does. An error may only mean that its disk is elsewhere."""
        agent, parameters = self._agent(), self._parameters()
        if not agent.is_installed():
            return Activity(text=f"the agent {agent} is not installed", evidence=Evidence.SKIPPED)
        # Without the property, the instance name is the id of the resource; see AgentActions.
        instance = text_property(self.resource, INSTANCE) or instance_name(self.resource.id)
        values = {INSTANCE: instance, META_ATTRIBUTES: self.resource.properties.get(META_ATTRIBUTES) or ()}
        result = query_agent(agent, parameters, "monitor", PROBE_TIMEOUT_MS, values, self.resource.node_name)
        if result.status in ocf.ALIVE:
            state = "promoted" if result.status in ocf.PROMOTED else "running"
            text = f"the agent {agent} reports that its service is {state}"
            return Activity(text=text, replaceable=True, promoted=result.status in ocf.PROMOTED)
        if result.status in (ocf.NOT_RUNNING, *ocf.CANNOT_RUN) or _waits_for_a_disk(parameters):
            return ""
        return Activity(text=f"the agent {agent} returned {describe_result(result)}", evidence=Evidence.UNKNOWN)

    def looks_alive(self) -> bool:
        """Run the agent's monitor action at its lowest depth."""
        try:
            if monotonic_ms() >= self._monitor_from_ms:
                self._monitor()
        except ClusterError as error:
            self._timed_out = error if error.code == "command-stuck" else None
            raise
        return True

    def is_alive(self) -> bool:
        """Run monitor at the depth CheckLevel, or else at every depth from the lowest up.

        Many agents need extra configuration for deeper checks, so such a check counts only once it has succeeded.
        """
        timed_out, self._timed_out = self._timed_out, None
        if timed_out is not None:
            raise timed_out
        if monotonic_ms() < self._monitor_from_ms:
            return True
        calls, level = self._actions(), self.resource.properties.get("CheckLevel")
        cheapest, *deeper = calls.metadata.depths
        has_passed = self._monitor(cheapest if level is None else int(str(level)))
        for depth in deeper if has_passed and level is None else ():
            if depth not in self._depths:
                self._try_depth(depth)
            elif self._depths[depth]:
                self._monitor(depth)
        return True

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Stop the service that a dead monitor left running."""
        answers = stop_after_crash(record, RETRY_STOP_TIMEOUT_MS)
        if answers is None:
            if record.get("started"):
                reason = (
                    "was removed from this node while its service was running: install it again, so that it can "
                    "stop the service"
                )
                raise ClusterError(STILL_RUNNING, f"the agent {record['agent']} {reason}")
            return
        agent, stopped, monitored = answers
        if not _proves_stopped(stopped.status, monitored.status, killed=not record.get("adopted")):
            raise ClusterError(STILL_RUNNING, f"after its stop the agent {agent} returned {describe_result(monitored)}")
        release_disk(record.get("disk", {}), 0, lambda text: None)

    def _agent(self) -> ocf.Agent:
        return ocf.find_agent(text_property(self.resource, "Agent"))

    def _parameters(self) -> dict[str, str]:
        return _agent_parameters({name: self.resource.properties[name] for name in self.resource.properties})

    def _actions(self) -> AgentActions:
        """Return the agent's actions, bound to the parameters with which it was started."""
        if self._calls is None:
            self._calls = AgentActions(self.resource, self._agent(), self._parameters())
        return self._calls

    def _run(self) -> Lifecycle:
        assert self._lifecycle is not None, "the resource has not been started"
        return self._lifecycle

    def _monitor(self, depth: int | None = None) -> bool:
        """Run monitor. Return False, with a warning, if it fails because the server turns the agent away."""
        try:
            self._run().monitor(depth)
        except ClusterError as error:
            if error.code != "not-alive":
                raise
            refusal = refusal_in(self._actions().agent.type, self._run().failure_output) or self._server().refusal()
            if refusal is None:
                raise
            self.resource.report_health(*refusal)
            return False
        return True

    def _try_depth(self, depth: int) -> None:
        try:
            self._run().monitor(depth)
            self._depths[depth] = True
        except ClusterError as error:
            self._depths[depth] = False
            self.resource.log_information(f"is_alive skips the check of depth {depth}: {error.message}")

    def _may_run(self) -> bool:
        """Return whether there may be anything to stop. An agent that was never called has started nothing."""
        self._known_stopped = self._known_stopped or self._calls is None
        return not self._known_stopped

    def _confirm_stopped(self, stopped: Finished, limit_ms: int) -> None:
        """Confirm a stop. Raises ClusterError(``still-running``) unless the agent reports that nothing runs."""
        calls = self._actions()
        monitored = calls.probe(limit_ms)
        killed = (self._terminations > 1 or not self._started) and not self._adopted
        if not _proves_stopped(stopped.status, monitored.status, killed=killed):
            raise ClusterError(
                STILL_RUNNING,
                f"stop of the agent {calls.agent} returned {calls.describe(stopped)}, and then monitor returned "
                f"{calls.describe(monitored)}",
            )
        self._known_stopped = True


def _agent_parameters(values: Mapping[str, PropertyValue]) -> dict[str, str]:
    """Return the agent's parameters among these properties. An empty one counts as not set."""
    own = {known.name.casefold() for known in OcfAgent.info.private}
    parameters = {name: as_text(value) for name, value in values.items() if name.casefold() not in own}
    return {name: text for name, text in parameters.items() if text}


def _instance(values: Mapping[str, PropertyValue]) -> str:
    return str(values.get(INSTANCE) or "")


def _problems(agent: ocf.Agent, parameters: Mapping[str, str], values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Return the problems that follow from the agent's metadata."""
    metadata = agent.metadata()
    declared = metadata.problems(str(agent), parameters) if is_validated(values) else ()
    return tuple(filter(None, (agent.refusal(parameters), *declared)))


def _runs_validate_all(agent: ocf.Agent, values: Mapping[str, PropertyValue]) -> bool:
    return is_validated(values) and "validate-all" in agent.metadata().timeouts_ms


def _can_reload(metadata: Metadata, changed: Sequence[str]) -> bool:
    known = [metadata.parameters.get(name) for name in _without_times(changed)]
    return all("reload-agent" in metadata.timeouts_ms and each and each.reloadable for each in known)


def _without_times(names: Sequence[str]) -> set[str]:
    """Return the names in lower case, other than those of the timeouts and the start delay."""
    return {*map(str.casefold, names)} - {*map(str.casefold, (START_DELAY, *TIMEOUTS.values()))}


def _waits_for_a_disk(parameters: Mapping[str, str]) -> bool:
    """Return whether a parameter names a path that may be on a disk which another node has now."""
    return any(may_come_with_a_disk(value) for value in parameters.values())


def _proves_stopped(stopped: int, monitored: int, *, killed: bool) -> bool:
    """Return whether the exit statuses of stop and monitor prove that the service has stopped.

    ``killed`` means that none of its processes can be alive.
    """
    if monitored in ocf.ALIVE or not killed:
        return monitored == ocf.NOT_RUNNING
    return stopped == 0 or monitored in (ocf.NOT_RUNNING, *ocf.CANNOT_RUN)
