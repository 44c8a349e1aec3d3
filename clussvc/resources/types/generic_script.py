"""Generic Script: a Python file of functions drives the resource.

The file may define ``open, online, offline, terminate, looks_alive, is_alive, close``; each receives the resource. Only
``looks_alive`` and ``is_alive`` must exist. What came later is told apart from functions of the script's own by its
parameters (:mod:`clussvc.resources.types.signatures`).

The file is executed anew whenever the resource is opened, which happens before every online, so its globals do not
outlive a run. For online, offline and the like, True, 0 and None mean success, as both conventions of MSCS scripts are
understood; anything else is a failure, shown with its value. An exception is a failure of that call, and its text with
the line of the script is logged.

Whether the service runs, whoever started it, is asked of ``looks_alive`` and ``is_alive``. Many scripts cannot tell:
they say yes whatever happens. So a yes counts only once the script has said no, which it should do before the first
online; one that says yes even then is stopped first, and if that changes nothing, it is not asked any more.
"""

from __future__ import annotations

import contextlib
import hashlib
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final, cast

from clussvc.model.copies import Leader
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import PropertyValue
from clussvc.model.probes import Activity, Evidence
from clussvc.model.spelling import meant_name
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types import places
from clussvc.resources.types.base import Properties, Resource, ResourceType, text_property
from clussvc.resources.types.questions import sentences
from clussvc.resources.types.script_file import Functions, Script, explain, load_script, read_script
from clussvc.resources.types.script_mistakes import fatal_mistakes, find_mistakes, is_blind, returns_exit_status
from clussvc.resources.types.script_results import ExitStatus, RunResult, misleading
from clussvc.resources.types.trial import CANNOT_CHECK, Trial
from clussvc.resources.value_rules import check_absolute

PROBE_LIMIT_S: Final = 1.0
"""How long a probe waits for the health checks of a script."""
DOUBTS_MAX: Final = 3
"""The yes that comes after ``offline`` and ``terminate`` have changed nothing."""
TRIAL_ID: Final = ResourceId("trial")
"""The id of the resource in ``cluster restype /check``."""
ALIVE_WHILE_STOPPED: Final = "is_alive of the script says yes although everything was stopped"
KNOWN_PROPERTIES: Final = "KNOWN_PROPERTIES"
"""The optional global in which a script lists the names of its properties."""
_NOTICES: Final = ("raise_warning", "clear_warning", "report_event")


class ScriptResource:
    """The resource as a script sees it: the interface of types, and private properties as attributes.

    ``resource.Port`` reads a property and ``resource.Port = 80`` sets it for the whole cluster, provided that it
    exists; ``add_property`` makes it. Methods are spelled in lower case, so they and properties do not meet.
    """

    _resource: Resource

    def __init__(self, resource: Resource) -> None:
        object.__setattr__(self, "_resource", resource)

    @property
    def properties(self) -> Properties:
        """All private properties by name."""
        return self._resource.properties

    def property_exists(self, name: str) -> bool:
        """Whether the resource has that private property."""
        return name in self._resource.properties

    def add_property(self, name: str, value: PropertyValue = "") -> None:
        """Make a private property unless it exists."""
        if name not in self._resource.properties:
            self._resource.properties[name] = value

    def remove_property(self, name: str) -> None:
        """Remove a private property if it exists."""
        if name in self._resource.properties:
            del self._resource.properties[name]

    def address_of_group(self) -> str:
        """The nearest address on which it depends; that of loopback if there is none."""
        return places.addresses(self._resource, or_local=True)[0]

    def path_on_disk(self, path: str) -> Path:
        """An absolute path as it is; any other from the mount point of the disk on which it depends."""
        return places.on_disk(self._resource, path)

    def folder_on_disk(self, path: str, user: str = "") -> Path:
        """The same for a folder, which is made for that user if it is missing."""
        return places.data_folder(self._resource, path, user=user)

    def runtime_folder(self, user: str = "") -> Path:
        """A directory on this node for generated configuration, which that user can read. It is removed at the stop."""
        return places.runtime_folder(self._resource, user=user)

    def run(self, words: Sequence[str], **options: Any) -> RunResult:
        """Run a command to its end; see ``Resource.run``."""
        finished = self._resource.run(words, **options)
        return RunResult(ExitStatus(finished.status), finished.output)

    def __getattr__(self, name: str) -> Any:
        if name in self._resource.properties:
            return self._resource.properties[name]
        if not name.startswith("_") and hasattr(self._resource, name):
            return getattr(self._resource, name)
        raise AttributeError(f"the resource {self._resource.name!r} has no private property {name!r}")

    def __setattr__(self, name: str, value: PropertyValue) -> None:
        if name not in self._resource.properties:
            raise AttributeError(
                f"the resource {self._resource.name!r} has no private property {name!r}; add_property makes it"
            )
        self._resource.properties[name] = value

    def __dir__(self) -> Iterator[str]:
        yield from super().__dir__()
        yield from self._resource.properties


class _Silent:
    """The resource as a script sees it while it is only asked: what it says and reports is nobody's concern."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource

    def __getattr__(self, name: str) -> Any:
        if name in ("log_information", "log_warning", "log_error", "failed", "report_progress", *_NOTICES):
            return lambda *_, **__: None
        return getattr(self._resource, name)


def _mistakes(script: Script) -> list[str]:
    return find_mistakes(script, [name for name in {*dir(ScriptResource), *dir(Resource)} if not name.startswith("_")])


def _misspelt(script: Script, values: Mapping[str, PropertyValue], changed: Sequence[str]) -> list[str]:
    """A problem for each name, among the changed ones or else all, that is a near miss of one that the script lists."""
    known = [str(each) for each in script.names.get(KNOWN_PROPERTIES, ())]
    wanted = {name.casefold() for name in changed or values}
    return [
        f"the script has no property {name}; use {meant}. A property of your own needs a less similar name"
        for name in values
        if name.casefold() in wanted
        and (meant := meant_name(name, known))
        and meant.casefold() not in (name.casefold(), name.rstrip("0123456789").casefold())
    ]


class GenericScript(ResourceType):
    """Private properties: ScriptFilepath, and whatever the script adds."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Generic Script",
        description="A Python file of functions (open, online, offline, terminate, looks_alive, is_alive, close).",
        private=(
            PropertyInfo(
                name="ScriptFilepath",
                kind="S",
                required=True,
                doc="The script; the same path on every possible owner, on a local disk.",
            ),
        ),
        extensible=True,
    )
    knows_its_service: ClassVar[bool] = False
    runs_foreign_code: ClassVar[bool] = True

    _cannot_tell: ClassVar[set[ResourceId]] = set()
    """Resources whose scripts say yes whatever happens."""

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._functions: Functions = {}
        self._script: Script | None = None
        self._view = ScriptResource(resource)
        self._path = ""
        self._has_said_no = False
        self._doubts = 0

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """The path is absolute; then ask the script's ``check``, if this node has it. It need not be an owner."""
        if wrong := check_absolute(values, "ScriptFilepath"):
            return wrong
        try:
            script = load_script(str(values.get("ScriptFilepath") or ""))
        except ClusterError:
            return ()
        return fatal_mistakes(script) or cls._ask(script.functions, "check", values)

    @classmethod
    def has_config_checker(cls, values: Mapping[str, PropertyValue]) -> bool:
        """Whether the script has something to check with. If it cannot be loaded here, a possible owner has to tell."""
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
        functions = script.functions
        try:
            return sentences(functions["check_config"](values, trial)) if "check_config" in functions else ()
        except ClusterError:
            raise
        except Exception as error:
            why = explain(error, str(values["ScriptFilepath"]))
            raise ClusterError(CANNOT_CHECK, f"check_config of the script failed: {why}") from error

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the script can be loaded on this node, its visible mistakes, and what its ``ready`` says."""
        script = load_script(str(values.get("ScriptFilepath") or ""))
        mistakes = [f"in the script {script.path}, {each}" for each in _mistakes(script)]
        return (*mistakes, *cls._ask(script.functions, "ready", values))

    @classmethod
    def fingerprint(cls, values: Mapping[str, PropertyValue]) -> str:
        """The script must be the same everywhere."""
        return hashlib.sha256(read_script(str(values.get("ScriptFilepath") or ""))).hexdigest()

    @staticmethod
    def _ask(functions: Functions, name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        if name not in functions:
            return ()
        try:
            return sentences(functions[name](values))
        except Exception as error:  # noqa: BLE001 -- it is an answer as well
            return (explain(error, str(values["ScriptFilepath"])),)

    def open(self) -> None:
        """Load the script and call its ``open``."""
        self._path = text_property(self.resource, "ScriptFilepath")
        if not self._path:
            return  # Created but not configured yet; online will say what is missing.
        self._script = load_script(self._path)
        self._functions = self._script.functions
        self._succeed("open")

    def close(self) -> None:
        """Call the script's ``close`` and forget the script."""
        try:
            self._succeed("close")
        finally:
            self._functions = {}

    def online(self) -> None:
        """Call the script's ``online``."""
        if not self._path:
            raise ClusterError(
                "bad-property", "ScriptFilepath is not set: set it with /priv ScriptFilepath=/path/to/script.py"
            )
        self._succeed("online")

    def reload(self, changed: Sequence[str]) -> bool:
        """Call the script's ``reload``; one without it takes changes over at the next online."""
        if "reload" not in self._functions:
            return False
        result = self._call("reload", changed)
        if result is not False:
            self._judge("reload", result)
        return result is not False

    def prepare_offline(self) -> None:
        """Call the script's ``prepare_offline``."""
        self._succeed("prepare_offline")

    def offline(self) -> None:
        """Call the script's ``offline``."""
        self._succeed("offline")
        places.remove_runtime_folder(self.resource)

    def terminate(self) -> None:
        """Call the script's ``terminate``; a script that could not be loaded has none."""
        self._succeed("terminate")
        places.remove_runtime_folder(self.resource)

    def promote(self) -> None:
        """Call the script's ``promote``."""
        if not {"promote", "demote"} <= self._functions.keys():
            raise ClusterError(
                "cannot-lead", f"the script {self._path} must define promote(resource) and demote(resource)"
            )
        self._succeed("promote")

    def demote(self) -> None:
        """Call the script's ``demote``."""
        self._succeed("demote")

    def follow(self, leader: Leader) -> None:
        """Call the script's ``follow``."""
        self._judge("follow", self._call("follow", leader))

    def fitness(self) -> int | None:
        """Call the script's ``fitness``."""
        found = self._call("fitness")
        if found is not None and not isinstance(found, int):
            raise ClusterError("script-said-no", f"fitness of the script returned {found!r}, which is no whole number")
        return found

    def looks_alive(self) -> bool:
        """Call the script's ``looks_alive``."""
        return self._alive("looks_alive")

    def is_alive(self) -> bool:
        """Call the script's ``is_alive``."""
        return self._alive("is_alive")

    def service_runs(self) -> bool:
        """Ask the script, if it can tell; see the module's docstring."""
        # What an instance of a parallel group asks may be served by the others.
        if not self._functions or self.resource.instance or self.resource.id in self._cannot_tell:
            return False
        if is_blind(self._functions["is_alive"]):
            return False
        if not self._seems_alive():
            self._has_said_no = True
            return False
        if self._has_said_no:
            return True
        self._doubts += 1
        if self._doubts < DOUBTS_MAX:
            return True
        self._cannot_tell.add(self.resource.id)
        self.resource.log_warning(
            f"{ALIVE_WHILE_STOPPED}, so it cannot tell whether the service is"
            " gone, and is not asked that any more. If a service runs there that the cluster has not started, stop it"
        )
        return False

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
        if "online" not in functions or self.resource.copies or is_blind(functions["is_alive"]):
            return ""
        answers: list[bool] = []

        def ask() -> None:
            with contextlib.suppress(ClusterError), self._opened():
                answers.append(self._seems_alive())

        # A health check that connects to the address of a stopped group would delay every start by its timeout.
        thread = threading.Thread(target=ask, name="find-running", daemon=True)
        thread.start()
        thread.join(PROBE_LIMIT_S)
        if not answers:
            return skipped
        alive = Activity(text="the health checks of its script succeed", evidence=Evidence.REPORTED, replaceable=True)
        return alive if answers[0] else ""

    @contextlib.contextmanager
    def _opened(self) -> Iterator[None]:
        self._succeed("open")
        try:
            yield
        finally:
            self.close()

    def _seems_alive(self) -> bool:
        silent = ScriptResource(cast(Resource, _Silent(self.resource)))
        try:
            if self._truth("looks_alive", self._functions["looks_alive"](silent)):
                return self._truth("is_alive", self._functions["is_alive"](silent))
            # A trial can afford the slow check of a stopped service.
            if self.resource.id == TRIAL_ID and self._truth("is_alive", self._functions["is_alive"](silent)):
                self.resource.log_warning(f"{ALIVE_WHILE_STOPPED}, so no failure would be noticed")
            return False
        except (Exception, SystemExit):  # noqa: BLE001 -- a service that cannot be asked in its usual way is not alive
            return False

    def _succeed(self, name: str) -> None:
        self._judge(name, self._call(name))

    def _judge(self, name: str, result: object) -> None:
        if result is None or result is True or (result == 0 and result is not False):
            return
        hint = ", so return its status" if isinstance(result, RunResult) else ""
        raise ClusterError(
            "script-said-no", f"{name} of the script returned {result!r}; success is True, 0 or None{hint}"
        )

    def _alive(self, name: str) -> bool:
        # A truth value is asked for here: 0 means no, unlike in the calls that follow the other convention.
        result = self._call(name)
        if result is None and name == "is_alive":
            why = "returned None, which counts as not alive; if it lacks a return statement, add one"
            raise ClusterError("script-said-no", f"is_alive of the script {why}")
        return self._truth(name, result)

    def _truth(self, name: str, result: object) -> bool:
        """The answer of a health check. Raises ClusterError for one that is true or false only by accident."""
        if isinstance(result, bool):
            return result
        if type(result) is int and self._script is not None and returns_exit_status(self._script, name):
            result = ExitStatus(result)
        if why := misleading(result):
            raise ClusterError("script-said-no", f"{name} of the script returned {why}")
        return bool(result)

    def _call(self, name: str, *more: object) -> object:
        function = self._functions.get(name)
        if function is None:
            return None
        try:
            return function(self._view, *more)
        except (Exception, SystemExit) as error:
            raise ClusterError("script-failed", f"{name} of the script failed: {explain(error, self._path)}") from error
