"""Generic Script resource type: a Python file of functions controls the resource.

The file may define ``open, online, offline, terminate, looks_alive, is_alive, close``, each of which receives the
resource. Only ``looks_alive`` and ``is_alive`` are required. Further optional entry points are distinguished from the
script's own helpers by their parameter names (:mod:`clussvc.plugin.sdk.signatures`).

The file is executed each time the resource is opened, which happens before every online, so its globals do not outlive
a run. For online, offline and similar calls, True, 0 and None mean success, which covers both conventions of MSCS
scripts. Any other result is a failure, reported with its value. An exception fails the call, and is logged with its
line in the script.

``looks_alive`` and ``is_alive`` also detect whether the service runs, whoever started it. Many scripts cannot tell, and
always return True. True is therefore trusted only after the script has once returned False, which it should do before
the first online. If it returns True before the first online, the service is stopped first. If it still returns True
afterwards, its health checks are no longer used to detect a running service. Nor are they if the service is meant to
outlive its resource (:mod:`.stopping`).
"""

from __future__ import annotations

import contextlib
import hashlib
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, ClassVar, Final, cast

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import ScriptFailed, ScriptReturned
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.conditions import Condition
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.probes import Activity, Evidence
from clussvc.model.resources.replicas import Primary
from clussvc.model.resources.traits import Capability
from clussvc.model.states import StateChangeReason
from clussvc.model.user_input.spelling import closest_name
from clussvc.model.user_input.windows_scripts import porting_advice
from clussvc.plugin.replication.replica_type import ReplicaType
from clussvc.plugin.sdk import paths
from clussvc.plugin.sdk.validation import TRIAL_ID, as_own_problems, as_problems
from clussvc.plugin.takeover import UNREACHABLE, Backlog
from clussvc.plugin.types.base import CANNOT_ASK, STILL_RUNNING, Properties, Resource, text_property
from clussvc.plugin.types.config_check import CANNOT_CHECK, Trial
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.script.lint import (
    always_true_checks,
    checks_nothing,
    fatal_mistakes,
    find_mistakes,
    returns_exit_status,
)
from clussvc.resources.types.script.loader import (
    MODULE_NAME,
    CompiledScript,
    Functions,
    Script,
    compile_script,
    explain,
    load_script,
    read_script,
    script_exposure,
)
from clussvc.resources.types.script.ready_scripts import script_needs
from clussvc.resources.types.script.results import ExitStatus, RunResult, misleading, shows_health
from clussvc.resources.types.script.stopping import LEAVES_RUNNING, has_empty_offline, is_stopped_only_by_offline
from clussvc.resources.types.script.suspension import is_declared, obstacle_in
from clussvc.state.hooks.results import HostNeeds
from clussvc.state.hooks.views import NodeView, ResourceView
from clussvc.state.replication.durability import CommitRule
from clussvc.state.replication.modes import NODE_PROPERTIES
from clussvc.state.replication.replica_lag import Observation
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.cancellation import CallAborted
from clussvc.system.guarded import GuardedPath

PROBE_TIMEOUT_S: Final = 1.0
"""How long a probe waits for the health checks of a script."""
UNCONFIRMED_ALIVE_MAX: Final = 3
"""A script counts as always alive at this many True results without a False: before a stop, after ``offline``, and
after ``terminate``.
"""
ALIVE_WHILE_STOPPED: Final = "is_alive of the script returns true although everything was stopped"
KNOWN_PROPERTIES: Final = "KNOWN_PROPERTIES"
"""The optional global in which a script lists the names of its properties."""
_NOTICES: Final = ("log_output", "raise_warning", "clear_warning", "report_event", "report_serving")


@dataclass(frozen=True, slots=True, kw_only=True)
class _Findings:
    """What a resource knows about its script, beyond the life of one worker."""

    script: CompiledScript | None = None
    """The script as it was last opened. The file may be broken when another worker has to stop the service."""
    has_reported_dead: bool = False
    unconfirmed_alive: int = 0
    always_alive: bytes | None = None
    """The text of a script that has reported alive even after a stop."""

    @property
    def is_always_alive(self) -> bool:
        return self.script is not None and self.script.text == self.always_alive


class ScriptResource:
    """The resource as a script sees it: the ``Resource`` interface, with private properties as attributes.

    ``resource.Port`` reads a property. ``resource.Port = 80`` sets it for the whole cluster, provided that it exists;
    ``add_property`` creates it. Method names are in lower case, so that they do not collide with properties.
    """

    _resource: Resource

    def __init__(self, resource: Resource) -> None:
        object.__setattr__(self, "_resource", resource)

    @property
    def properties(self) -> Properties:
        """All private properties by name."""
        return self._resource.properties

    def property_exists(self, name: str) -> bool:
        """Return whether the resource has that private property."""
        return name in self._resource.properties

    def add_property(self, name: str, value: PropertyValue = "") -> None:
        """Create a private property unless it exists."""
        if name not in self._resource.properties:
            self._resource.properties[name] = value

    def remove_property(self, name: str) -> None:
        """Remove a private property if it exists."""
        if name in self._resource.properties:
            del self._resource.properties[name]

    def address_of_group(self) -> str:
        """Return the nearest address on which the resource depends, or the loopback address if there is none."""
        return paths.addresses(self._resource, or_local=True)[0]

    def path_on_disk(self, path: str) -> GuardedPath:
        """Resolve a relative path against the mount point of the disk on which the resource depends."""
        return paths.on_disk(self._resource, path)

    def folder_on_disk(self, path: str, user: str = "") -> GuardedPath:
        """Resolve a directory like ``path_on_disk``, and create it for ``user`` if it is missing."""
        return paths.data_directory(self._resource, path, user=user)

    def runtime_folder(self, user: str = "") -> GuardedPath:
        """Return a local directory for generated configuration, readable by ``user``. It is removed at the stop."""
        return paths.runtime_directory(self._resource, user=user)

    def run(self, words: Sequence[str], **options: Any) -> RunResult:
        """Run a command to completion; see ``Resource.run``."""
        finished = self._resource.run(words, **options)
        return RunResult(ExitStatus(finished.status), finished.output)

    def __getattr__(self, name: str) -> Any:
        if name in self._resource.properties:
            return self._resource.properties[name]
        if not name.startswith("_"):
            with contextlib.suppress(AttributeError):
                return getattr(self._resource, name)
        raise AttributeError(f"the resource {self._resource.name!r} has no private property {name!r}")

    def __setattr__(self, name: str, value: PropertyValue) -> None:
        if name not in self._resource.properties:
            raise AttributeError(
                f"the resource {self._resource.name!r} has no private property {name!r}; create it with add_property"
            )
        self._resource.properties[name] = value

    def __dir__(self) -> Iterator[str]:
        yield from super().__dir__()
        yield from self._resource.properties


class _MutedResource:
    """Proxy of a resource that discards log messages and reports, used while a script is only probed."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource

    def report_health(self, state: str, answer: str, **_: object) -> bool:
        """Return whether the server runs."""
        return state != Condition.DEAD

    def __getattr__(self, name: str) -> Any:
        if name in ("log_information", "log_warning", "log_error", "failed", "report_progress", *_NOTICES):
            return lambda *_, **__: None
        return getattr(self._resource, name)


def _mistakes(script: Script) -> list[str]:
    return find_mistakes(script, [name for name in {*dir(ScriptResource), *dir(Resource)} if not name.startswith("_")])


def _misspelt(script: Script, values: Mapping[str, PropertyValue], changed: Sequence[str]) -> list[str]:
    """Report property names that look like misspellings of those in the script's KNOWN_PROPERTIES.

    If ``changed`` is not empty, only those names are checked.
    """
    known = [str(each) for each in script.names.get(KNOWN_PROPERTIES, ())]
    wanted = {name.casefold() for name in changed or values}
    return [
        f"the script has no property {name}; use {meant}. A property of your own needs a less similar name"
        for name in values
        if name.casefold() in wanted
        and (meant := closest_name(name, known))
        and meant.casefold() not in (name.casefold(), name.rstrip("0123456789").casefold())
    ]


class GenericScript(ReplicaType):
    """A resource script. Private properties: ScriptFilepath, and any that the script adds."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Generic Script",
        description="A Python file of functions (open, online, offline, terminate, looks_alive, is_alive, close).",
        private=(
            PropertyInfo(
                name="ScriptFilepath",
                kind="S",
                required=True,
                doc="The path of the script, the same on every possible owner and on a local disk.",
            ),
        ),
        extensible=True,
        version=2,
        capabilities=(Capability.QUICK_RELEASE, Capability.RUNS_ANY_PROGRAM),
    )
    suspension_limits = (
        "The script must declare SUSPENDABLE = True, unless it has no offline, terminate or demote and uses no threads."
    )
    knows_its_service: ClassVar[bool] = False
    runs_foreign_code: ClassVar[bool] = True
    runs_in_worker: ClassVar[bool] = True
    must_notice_kill: ClassVar[bool] = True
    fatal_warnings: ClassVar[str] = rf"\w+ of the script (failed:|returned) .*|{ALIVE_WHILE_STOPPED}.*"
    reports_reload: ClassVar[bool] = True

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._functions: Functions = {}
        self._script: Script | None = None
        self._view = ScriptResource(resource)
        self._path = ""
        self._is_replacement = False
        self.worker_memory = _Findings()

    def inherit_worker_memory(self, memory: _Findings, *, is_replacement: bool) -> None:
        """Keep the findings of a run whose worker has ended. A new run only keeps those about the script's text."""
        self._is_replacement = is_replacement
        lasting = _Findings(script=memory.script, always_alive=memory.always_alive)
        self.worker_memory = memory if is_replacement else lasting

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the path is absolute, and call the script's ``check`` if this node has the file.

        A missing file is no error, because this node may not be a possible owner. A script for Windows is one.
        """
        path = str(values.get("ScriptFilepath") or "")
        advice = porting_advice(path)
        unported = (f"ScriptFilepath: {advice}",) if advice else ()
        if problems := check_absolute(values, "ScriptFilepath"):
            return unported or problems
        try:
            script = load_script(path)
        except ClusterError:
            return unported
        return fatal_mistakes(script) or cls._call_check(script.functions, "check", values)

    @classmethod
    def claims(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Call the script's ``claims`` if this node has the file."""
        try:
            script = load_script(str(values.get("ScriptFilepath") or ""))
        except ClusterError:
            return ()
        return cls._call_check(script.functions, "claims", values)

    @classmethod
    def has_config_checker(cls, values: Mapping[str, PropertyValue]) -> bool:
        """Return whether the script has a checker. True if it cannot be loaded here, so that a possible owner
        decides.
        """
        try:
            script = load_script(str(values.get("ScriptFilepath") or ""))
            return "check_config" in script.functions or KNOWN_PROPERTIES in script.names
        except ClusterError:
            return True

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check the names and call the script's ``check_config``. ``ready`` reports a script that cannot be loaded."""
        try:
            script = load_script(str(values.get("ScriptFilepath") or ""))
        except ClusterError:
            return ()
        if misspelt := _misspelt(script, values, trial.changed):
            return misspelt
        is_chosen = "scriptfilepath" in map(str.casefold, trial.changed)
        if is_chosen and (always_true := always_true_checks(script)):
            return always_true
        functions = script.functions
        if trial.online and "reload" not in functions:
            trial.remark(Remark.CANNOT_RELOAD)
        try:
            return as_problems(functions["check_config"](values, trial)) if "check_config" in functions else ()
        except ClusterError:
            raise
        except BaseException as error:
            reason = explain(error, str(values["ScriptFilepath"]))
            raise ClusterError(CANNOT_CHECK, f"check_config of the script failed: {reason}") from error

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Return the needs of the ready-made scripts."""
        return script_needs(resource)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the script loads on this node, lint it, and call its ``ready``."""
        script = load_script(str(values.get("ScriptFilepath") or ""))
        mistakes = [f"in the script {script.path}, {each}" for each in _mistakes(script)]
        return (*mistakes, *as_own_problems(cls._call_check(script.functions, "ready", values)))

    @classmethod
    def fingerprint(cls, values: Mapping[str, PropertyValue]) -> str:
        """Return the checksum of the script, which must be the same on all nodes."""
        return hashlib.sha256(read_script(str(values.get("ScriptFilepath") or ""))).hexdigest()

    @staticmethod
    def _call_check(functions: Functions, name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        if name not in functions:
            return ()
        try:
            return as_problems(functions[name](values))
        except BaseException as error:  # noqa: BLE001 -- it is an answer as well
            return (explain(error, str(values["ScriptFilepath"])),)

    def data_directories(self) -> Sequence[str]:
        """Return the directories that the script claims."""
        properties = self.resource.properties
        claims = self._call_check(self._functions, "claims", {name: properties[name] for name in properties})
        return [text.removeprefix("directory:") for text in claims if text.startswith("directory:")]

    def open(self) -> None:
        """Load the script and call its ``open``."""
        self._path = text_property(self.resource, "ScriptFilepath")
        if not self._path:
            return  # Not configured yet; online reports the missing property.
        compiled = self.worker_memory.script
        if compiled is None or not self._is_replacement:
            compiled = compile_script(self._path, compiled)
        self._script = load_script(self._path, compiled)
        sys.modules[MODULE_NAME] = self._script.module  # That is where pickle looks for its functions and classes.
        self.worker_memory = replace(self.worker_memory, script=compiled)
        self._functions = self._script.functions
        self.acknowledgers_max = int(self._script.names.get("ACKNOWLEDGERS_MAX", 0))
        self.keeps_acknowledged = self._script.names.get("KEEPS_ACKNOWLEDGED") is True
        self._call_or_raise("open")

    def close(self) -> None:
        """Call the script's ``close`` and unload the script."""
        try:
            self._call_or_raise("close")
        finally:
            sys.modules.pop(MODULE_NAME, None)
            self._functions = {}

    def online(self) -> None:
        """Call the script's ``online``."""
        self.stop_during_start = "offline"
        if not self._path:
            raise ClusterError(
                "bad-property",
                "ScriptFilepath is not set: set it with cluster resource set NAME ScriptFilepath=/path/to/script.py",
            )
        if exposure := script_exposure(self._path):
            self.resource.log_warning(
                f"the script {self._path} runs as root, but {exposure}. Move it to where only root can write"
            )
        self._call_or_raise("online")

    def reload(self, changed: Sequence[str]) -> bool:
        """Call the script's ``reload``. Without one, changes take effect at the next online."""
        read_by_cluster = {LEAVES_RUNNING.casefold(), *(known.name.casefold() for known in NODE_PROPERTIES)}
        if {name.casefold() for name in changed} <= read_by_cluster:
            return True
        if "reload" not in self._functions:
            return False
        result = self._call("reload", changed)
        if result is not False:
            self._require_success("reload", result)
        return result is not False

    def prepare_offline(self) -> None:
        """Call the script's ``prepare_offline``."""
        self._call_or_raise("prepare_offline")

    def offline(self) -> None:
        """Call the script's ``offline``. In a planned stop, the processes that it leaves get SIGTERM."""
        self._call_or_raise("offline")
        if self.resource.reason.is_planned:
            self.resource.stop_processes(self.resource.stop_left_ms())
        paths.remove_runtime_directory(self.resource)

    def terminate(self) -> None:
        """Call the script's ``terminate``, if the script was loaded and has one.

        The monitor calls ``offline`` as well if the health checks still find the service. This does so if they cannot
        tell, or if there is no time to ask them because everything must stop.
        """
        self._call_or_raise("terminate")
        if self._script is not None and self._is_unchecked(self._script) and is_stopped_only_by_offline(self._script):
            self._call_or_raise("offline")
        paths.remove_runtime_directory(self.resource)

    def _is_unchecked(self, script: Script) -> bool:
        if self.worker_memory.is_always_alive or checks_nothing(script.functions["is_alive"]):
            return True
        return self.resource.reason is StateChangeReason.RUNDOWN

    @classmethod
    def suspension_obstacle(cls, values: Mapping[str, PropertyValue]) -> str:
        """Examine the script; see :mod:`.suspension`."""
        return obstacle_in(load_script(str(values.get("ScriptFilepath") or "")))

    def running_suspension_obstacle(self) -> str:
        """Examine the script that is loaded. The file may have changed since."""
        return obstacle_in(self._script) if self._script is not None else "its script is not loaded"

    def suspend(self) -> None:
        """Call the script's ``suspend``."""
        self._call_if_declared("suspend")

    def resume(self) -> None:
        """Call the script's ``resume``."""
        self._call_if_declared("resume")

    def _call_if_declared(self, name: str) -> None:
        script = self._script
        if script is not None and is_declared(script) and callable(script.names.get(name)):
            self._functions = {**self._functions, name: script.names[name]}
            self._call_or_raise(name)

    def promote(self) -> None:
        """Call the script's ``promote``."""
        if not {"promote", "demote"} <= self._functions.keys():
            raise ClusterError(
                "cannot-lead", f"the script {self._path} must define promote(resource) and demote(resource)"
            )
        self._call_or_raise("promote")

    def demote(self) -> None:
        """Call the script's ``demote``."""
        self._call_or_raise("demote")

    def follow(self, leader: Primary) -> None:
        """Call the script's ``follow``."""
        self._require_success("follow", self._call("follow", leader))

    def fitness(self) -> int | None:
        """Call the script's ``fitness``."""
        found = self._call("fitness")
        if found is not None and not isinstance(found, int):
            raise ClusterError("script-said-no", f"fitness of the script returned {found!r}, which is not an integer")
        return found

    def replication_position(self) -> str | None:
        """Call the script's ``replication_position``."""
        position = self._call("replication_position")
        return None if position is None else str(position)

    def has_position(self, position: str) -> bool:
        """Call the script's ``has_position``, if it has one."""
        if "has_position" in self._functions:
            return bool(self._call("has_position", position))
        return super().has_position(position)

    def replication_problem(self) -> str:
        """Call the script's ``replication_problem``."""
        return str(self._call("replication_problem") or "")

    def connection_problem(self) -> str | None:
        """Call the script's ``connection_problem``."""
        if "connection_problem" not in self._functions:
            return None
        try:
            return str(self._call("connection_problem") or "")
        except ClusterError as error:
            cause = error.__cause__
            if isinstance(cause, ClusterError) and cause.code == UNREACHABLE:
                raise cause from None
            raise

    def replay_backlog(self) -> Backlog | None:
        """Call the script's ``replay_backlog``."""
        return self._backlog_from("replay_backlog")

    def hasten_replay(self) -> Backlog | None:
        """Call the script's ``hasten_replay``, or else its ``replay_backlog``."""
        return self._backlog_from("hasten_replay" if "hasten_replay" in self._functions else "replay_backlog")

    def _backlog_from(self, function: str) -> Backlog | None:
        result = self._call(function)
        if result is None or isinstance(result, Backlog):
            return result
        raise ClusterError("script-failed", f"{function} of the script must return a Backlog or None")

    def stop_following(self) -> None:
        """Call the script's ``stop_following``."""
        self._call("stop_following")

    def promotion_obstacle(self) -> str:
        """Call the script's ``promotion_obstacle``."""
        return str(self._call("promotion_obstacle") or "")

    @property
    def keeps_sync_set(self) -> bool:
        """Whether the script has the functions for a synchronous set."""
        return {"observe_replicas", "set_commit_rule"} <= self._functions.keys()

    def observe_replicas(self) -> Observation:
        """Call the script's ``observe_replicas``."""
        observed = self._call("observe_replicas")
        if not isinstance(observed, Observation):
            raise ClusterError("script-said-no", "observe_replicas of the script must return an Observation")
        return observed

    def set_commit_rule(self, rule: CommitRule) -> None:
        """Call the script's ``set_commit_rule``."""
        self._require_success("set_commit_rule", self._call("set_commit_rule", rule))

    def set_acknowledging(self, acknowledges: bool) -> None:
        """Call the script's ``set_acknowledging``."""
        self._require_success("set_acknowledging", self._call("set_acknowledging", acknowledges))

    def primary_remarks(self) -> Sequence[str]:
        """Call the script's ``primary_remarks``."""
        return as_problems(self._call("primary_remarks"))

    @classmethod
    def data_directory(cls, values: Mapping[str, PropertyValue]) -> Path:
        """Call the script's ``data_directory``."""
        script = load_script(str(values.get("ScriptFilepath") or ""))
        if "data_directory" not in script.functions:
            raise ClusterError("not-supported", f"the script {script.path} does not define data_directory(values)")
        return GuardedPath(str(script.functions["data_directory"](values)))

    def looks_alive(self) -> bool:
        """Call the script's ``looks_alive``."""
        return self._alive("looks_alive")

    def is_alive(self) -> bool:
        """Call the script's ``is_alive``."""
        return self._alive("is_alive")

    def client_endpoint(self) -> tuple[str, int] | None:
        """Call the script's ``client_endpoint``."""
        match self._call("client_endpoint"):
            case None:
                return None
            case (str(address), int(port)):
                return address, port
        raise ClusterError("script-said-no", "client_endpoint of the script must return an address and a port number")

    def service_runs(self) -> bool:
        """Use the script's health checks, if they can detect a stopped service; see the module's docstring."""
        findings = self.worker_memory
        # The health check of one instance of a parallel group may be answered by the other instances.
        if not self._functions or self.resource.instance or findings.is_always_alive:
            return False
        # After a suspension, the next owner may answer at the address of the group.
        if self.resource.suspended or checks_nothing(self._functions["is_alive"]):
            return False
        if not self._seems_alive():
            self.worker_memory = replace(findings, has_reported_dead=True)
            return False
        if self._leaves_running():
            return False
        if findings.has_reported_dead:
            return True
        if findings.unconfirmed_alive + 1 < UNCONFIRMED_ALIVE_MAX:
            self.worker_memory = replace(findings, unconfirmed_alive=findings.unconfirmed_alive + 1)
            return True
        self.worker_memory = replace(findings, always_alive=self._script.text if self._script else None)
        self.resource.log_warning(
            f"{ALIVE_WHILE_STOPPED}, so it cannot tell whether the service has stopped and is no longer used for "
            "that. If the service runs there outside the cluster, stop it"
        )
        return False

    def _leaves_running(self) -> bool:
        """Return whether the service may outlive the resource. The latest value counts, to end a stop failure."""
        properties = self.resource.properties
        value = properties.latest(LEAVES_RUNNING)
        if value is None:
            value = properties.get(LEAVES_RUNNING)
        if value is not None:
            return value in (1, "1")
        return self._script is not None and has_empty_offline(self._script)

    def find_running(self) -> str | Activity:
        """Call the script's ``find_running``. Without one, use its health checks if it starts anything."""
        skipped = Activity(text="the script cannot tell", evidence=Evidence.SKIPPED)
        try:
            self._path = text_property(self.resource, "ScriptFilepath")
            self._script = load_script(self._path)
        except ClusterError:
            return skipped
        functions = self._functions = self._script.functions
        if "find_running" in functions:
            with self._opened():
                found = self._call("find_running")
            return "its script reports it as running" if found is True else str(found or "")
        if "online" not in functions or self.resource.copies or checks_nothing(functions["is_alive"]):
            return ""
        answers: list[bool] = []

        def ask() -> None:
            with contextlib.suppress(ClusterError), self._opened():
                answers.append(not self._leaves_running() and self._seems_alive())

        # A health check that connects to the address of a stopped group would delay every start by its timeout.
        thread = threading.Thread(target=ask, name="find-running", daemon=True)
        thread.start()
        thread.join(PROBE_TIMEOUT_S)
        if not answers:
            return skipped
        alive = Activity(text="the health checks of its script succeed", evidence=Evidence.REPORTED, replaceable=True)
        return alive if answers[0] else ""

    @contextlib.contextmanager
    def _opened(self) -> Iterator[None]:
        self._call_or_raise("open")
        try:
            yield
        finally:
            self.close()

    def _seems_alive(self) -> bool:
        silent = ScriptResource(cast(Resource, _MutedResource(self.resource)))
        try:
            if self._as_health("looks_alive", self._functions["looks_alive"](silent)):
                return self._as_health("is_alive", self._functions["is_alive"](silent))
            # A resource test has time for the slow check of a stopped service.
            if self.resource.id == TRIAL_ID and self._as_health("is_alive", self._functions["is_alive"](silent)):
                self.resource.log_warning(f"{ALIVE_WHILE_STOPPED}, so no failure would be noticed")
            return False
        except Exception, SystemExit:  # noqa: BLE001 -- a service that cannot be asked in its usual way is not alive
            return False

    def _call_or_raise(self, name: str) -> None:
        self._require_success(name, self._call(name))

    def _require_success(self, name: str, result: object) -> None:
        with self._running(name):  # The result's own methods are the script's code too.
            if result is None or result is True or (result == 0 and result is not False):
                return
            shown = repr(result)
        problem = ScriptReturned(function=name, value=shown, is_run_result=isinstance(result, RunResult))
        raise ClusterError("script-said-no", problem)

    def _alive(self, name: str) -> bool:
        # Health checks return a truth value, so 0 means not alive. In the other entry points 0 means success.
        result = self._call(name)
        if result is None and name == "is_alive":
            reason = "returned None, which counts as not alive; if it lacks a return statement, add one"
            raise ClusterError("script-said-no", f"is_alive of the script {reason}")
        return self._as_health(name, result)

    def _as_health(self, name: str, result: object) -> bool:
        """Convert a health check's result to a bool. Raises ClusterError if its truth value may hide a failure, as for
        an exit status.
        """
        if isinstance(result, bool):
            return result
        if type(result) is int and self._script is not None and returns_exit_status(self._script, name):
            result = ExitStatus(result)
        reason = misleading(result)
        if not reason:
            return bool(result)
        if not shows_health(result):
            raise ClusterError("script-said-no", f"{name} of the script returned {reason}")
        self.resource.raise_warning(f"result:{name}", f"{name} of the script returned {reason}")
        return True

    def _call(self, name: str, *more: object) -> object:
        function = self._functions.get(name)
        if function is None:
            return None
        with self._running(name):
            return function(self._view, *more)

    @contextlib.contextmanager
    def _running(self, name: str) -> Iterator[None]:
        """Convert whatever the script raises to a ClusterError. A stop that is not confirmed keeps its code."""
        try:
            yield
        except CallAborted:
            raise
        except BaseException as error:
            code = "script-failed"
            is_stop = name in ("offline", "terminate")
            if is_stop and isinstance(error, ClusterError) and error.code in (STILL_RUNNING, CANNOT_ASK):
                code = error.code
            raise ClusterError(code, ScriptFailed(function=name, error=explain(error, self._path))) from error
