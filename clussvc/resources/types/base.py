"""The programming interface of resource types.

A *type* is a class with entry points; the monitor makes one instance for each resource and calls it from worker
threads, never two entry points of one resource at a time, with one exception: ``terminate`` may come at any moment and
from another thread, also while ``online`` or ``offline`` still run. Each call has a time limit. A type decides nothing;
it does what it is told and says what it sees.

**Gone means gone.** A group may start elsewhere as soon as its resources count as stopped here, so a type has to
know, and not to hope, that its service is gone. ``offline``, ``terminate`` and ``clean`` return only when it is; else
they raise a ClusterError with one of two codes:

=================  =================================================================================================
``still-running``  The service is known to run on. After ``offline`` it is terminated; after ``terminate`` and ``clean``
                   the resource counts as left: it is ended again and again, and its group stays where it is.
``cannot-ask``     Nobody can say at this moment (the one to ask is being restarted, say). The monitor calls the same
                   entry point again, for a few seconds at most, and only then takes it for ``still-running``.
=================  =================================================================================================

A service that the system does not know is a stopped one. Whatever runs without belonging to the resource's processes is
asked for by ``service_runs``, before the cluster starts it and after it has stopped it.

Types are found by name (:mod:`clussvc.resources.types.catalogue`).
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar, Final, Protocol, TypeVar

from clussvc.model.copies import History, Leader, Position, Standing
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import Journey, PropertyValue
from clussvc.model.probes import Activity, Evidence
from clussvc.model.states import StateChangeReason
from clussvc.resources.type_info import ResourceTypeInfo, check_private, complete_private
from clussvc.resources.types.signatures import VALUES, takes
from clussvc.resources.types.trial import Trial

T = TypeVar("T")


class Process(Protocol):
    """A process that belongs to a resource."""

    pid: int

    @property
    def ended(self) -> int | None:
        """None while it runs; else its exit status, or minus the number of the signal that ended it."""

    def wait(self, limit_ms: int) -> int | None:
        """Wait for its end; None when the limit passed first."""

    def describe_end(self) -> str:
        """How it ended, in words."""


class Finished(Protocol):
    """What a command did that was run to its end."""

    @property
    def status(self) -> int:
        """Exit status, or minus the number of the signal that ended it."""

    @property
    def output(self) -> str:
        """What it wrote, standard output and error together; the end of it when there was much."""


class Properties(Protocol):
    """Private properties by name, whatever the case of its letters."""

    def __getitem__(self, name: str) -> PropertyValue: ...

    def __contains__(self, name: object) -> bool: ...

    def __iter__(self) -> Iterator[str]: ...

    def __setitem__(self, name: str, value: PropertyValue) -> None:
        """Change the property in the configuration of the cluster."""

    def __delitem__(self, name: str) -> None:
        """Remove the property from the configuration of the cluster."""

    def get(self, name: str, default: PropertyValue | None = None) -> PropertyValue | None:
        """The value, or ``default`` when there is none."""

    def latest(self, name: str) -> PropertyValue | None:
        """The value that the cluster has now, though the resource may not have taken it over."""

    def is_stored(self, name: str) -> bool:
        """Whether the cluster has the value that the resource itself gave the property last. It may have refused it."""


class Provider(Protocol):
    """Something that a resource depends on. Its properties are attributes as well: ``provider.Address``."""

    name: str
    type: str

    @property
    def properties(self) -> Mapping[str, PropertyValue]:
        """What its type declares and is no secret, by name, whatever the case of the letters."""

    def __getattr__(self, name: str) -> Any: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Copies:
    """What the log says of the copies that a resource leads."""

    nodes: frozenset[str]
    """The nodes that may lead, by name; none: nobody has led yet."""
    term: int
    down: frozenset[str] = frozenset()
    """Those of them that do not run, as the log has it."""
    history: History | None = None
    """The recorded position and timelines; None below functional level 2, where nothing is recorded."""


class LocalCopy(Protocol):
    """The copy on this node, for the resource that leads it."""

    @property
    def runs(self) -> bool:
        """Whether it has been online ever since it was found."""

    @property
    def remains(self) -> Mapping[str, Any]:
        """Its ``type`` and what it has ``made``, for that type's ``clean``; empty: it has nothing but processes."""

    def promotion_obstacle(self) -> str:
        """Why it must not be promoted now; empty if it may be."""

    def promote(self) -> None:
        """Call that entry point of it, when no other one runs."""

    def demote(self) -> None:
        """The same."""

    def terminate(self) -> None:
        """End it, which is a failure of it. Raises when something may be left."""


class Resource(Protocol):
    """What a type can know and do about its resource. All methods may be called from any thread."""

    @property
    def id(self) -> ResourceId:
        """The identifier; never changes."""

    @property
    def name(self) -> str:
        """The name that people gave it."""

    @property
    def group_name(self) -> str:
        """The name of its group."""

    @property
    def node_name(self) -> str:
        """The name of the node on which it runs."""

    @property
    def instance(self) -> int:
        """The number of its instance of a parallel group, from 1 on; 0: its group runs on one node."""

    @property
    def instances(self) -> int:
        """The number of instances of its parallel group; 0 if its group runs on one node."""

    @property
    def copies(self) -> int:
        """How many instances of it there are, if another resource is there to lead one of them; else 0."""

    @property
    def base_name(self) -> str:
        """The name that its resource has in the parallel group, without the number; else the name."""

    @property
    def peer_addresses(self) -> Sequence[tuple[str, str]]:
        """For address resources: the addresses of the other nodes, each preceded by the name of its node."""

    @property
    def may_serve(self) -> bool:
        """Whether the node holds its lease at this moment and the resource has not been told to stop."""

    @property
    def run_folder(self) -> Path:
        """A folder of its monitor, for files that need not outlive it; beside it are those of other monitors."""

    @property
    def reason(self) -> StateChangeReason:
        """Why the present or latest online, offline or terminate was asked for."""

    @property
    def journey(self) -> Journey | None:
        """For a type that ``travels``: the planned move by which it is leaving, or has come directly to this node."""

    @property
    def pending_timeout_ms(self) -> int:
        """The longest silence while pending."""

    @property
    def properties(self) -> Properties:
        """The private properties, as they were when the resource was last told to come online."""

    def log_information(self, text: str) -> None:
        """Write to the cluster log."""

    def log_warning(self, text: str) -> None:
        """Write to the cluster log."""

    def log_error(self, text: str) -> None:
        """Write to the cluster log."""

    def raise_warning(self, key: str, text: str) -> None:
        """Report a lasting condition that needs attention. It becomes an event, and shows in status and validation
        until it is cleared or the resource is started again. Repeating the call costs nothing."""

    def clear_warning(self, key: str) -> None:
        """Withdraw the warning with this key, if it is raised."""

    def report_event(self, text: str, *, error: bool = False) -> None:
        """Add a warning or an error to the event history. More than ten a minute go to the service log only."""

    def report_progress(self, checkpoint: int) -> None:
        """While pending: a checkpoint that differs from the last one restarts the pending timeout."""

    def failed(self, why: str) -> None:
        """Report that the resource, online or coming online, has failed."""

    def provider(self, type_name: str) -> Provider:
        """The resource of that type on which this one depends, directly or through others; of several the nearest.

        Where there is no IP Address, an IPv6 Address is one, too.
        Raises ClusterError(``no-provider``).
        """

    def providers(self, type_name: str) -> Sequence[Provider]:
        """All of that type, the nearest first; for IP Address those of IPv6 follow."""

    def wait_until(self, question: Callable[[], T], *, limit_ms: int | None = None, every_ms: int = 100) -> T:
        """Ask until the answer is true, and return it. An error counts as a no.

        While the resource is pending, its pending timeout does not pass meanwhile. ``limit_ms`` is the pending timeout
        unless given; then ClusterError(``not-in-time``) is raised, with the last answer or error. It ends at once when
        the resource has failed or is to stop.
        """

    def start_process(
        self,
        words: Sequence[str],
        *,
        folder: str = "/",
        environment: Mapping[str, str] | None = None,
        essential: bool = True,
        user: str | int = "",
        group: str | int = "",
        limits: Mapping[str, int | str] | None = None,
        host_name: str = "",
    ) -> Process:
        """Start a program of the resource in a session of its own.

        It runs as ``user``, with the groups of that user and nothing of root's, or as the monitor does. ``group`` takes
        the place of the user's first group. ``limits`` are numbers or ``unlimited`` by these names: ``nofile``,
        ``nproc``, ``memlock``, ``core``, ``stack``. It takes ``host_name`` for the name of the machine, where the
        system permits that; the variables HOSTNAME and COMPUTERNAME say it in any case.

        When an ``essential`` process ends while the resource is online or pending, the resource has failed at that
        moment. Output goes to a bounded file in the monitor's run folder. Raises ClusterError: ``program-not-found``,
        ``folder-not-found``, ``user-not-found``, ``bad-limit``, ``start-failed``, or ``not-permitted`` when the
        resource may not start anything, or not so.
        """

    def need_process(self, process: Process) -> None:
        """One that was started as not essential is so from now on."""

    def run(
        self,
        words: Sequence[str],
        *,
        limit_ms: int = 30_000,
        folder: str = "/",
        environment: Mapping[str, str] | None = None,
        user: str | int = "",
        group: str | int = "",
        limits: Mapping[str, int | str] | None = None,
        host_name: str = "",
    ) -> Finished:
        """Run a command to its end; it may leave processes behind, which then belong to the resource.

        Raises what ``start_process`` raises, and ClusterError(``command-stuck``) when the limit passed; the command has
        been killed then.
        """

    def last_output(self, limit_bytes: int = 4_096) -> str:
        """The end of what its processes printed, in this and earlier runs; nothing when there is none."""

    def stop_processes(self, grace_ms: int) -> None:
        """Ask all processes of the resource to end (SIGTERM), and kill what is left of them after ``grace_ms``."""

    def watch_fd(self, fd: int, handler: Callable[[], None]) -> None:
        """Call ``handler`` whenever ``fd`` becomes readable, until ``unwatch_fd`` or the end of the resource."""

    def unwatch_fd(self, fd: int) -> None:
        """Watch ``fd`` no more; afterwards it may be closed. A handler that runs just now is not waited for."""

    def tell_copies(self, nodes: Iterable[str] | None, *, term: int = 0, timeline: int = 0) -> Copies:
        """Have the log know which nodes may lead what this resource leads (:mod:`clussvc.resources.copies`).

        None: begin a term, before anything is written; the answer says who is in step, and the term that is to be given
        from then on. Returns when the log has taken it. Raises ClusterError: ``copies-refused`` (nothing was changed;
        another node leads by now, say), ``outcome-unknown`` (ask for the same once more).

        ``timeline`` reserves that number for a promotion, so that no later primary takes it again.
        """

    def tell_standings(self, standings: Iterable[Standing], *, position: Position | None = None, term: int = 0) -> None:
        """Say how the copies stand that it leads. What is new becomes an entry of the log, so every few seconds.

        ``position`` is what all in-sync nodes have reached. It is recorded if ``term`` is still the current one.
        """

    def local_copy(self, name: str) -> LocalCopy:
        """The instance of that resource which is online here. Raises ClusterError(``no-copy``)."""

    def remember(self, record: Mapping[str, Any]) -> None:
        """Write down what is about to be made in the system, so that ``clean`` can undo it after a crash.

        Raises ClusterError(``not-permitted``) when the resource may not make anything (any more).
        """

    def forget(self) -> None:
        """What was written down has been undone."""


class ResourceType(ABC):
    """One resource of a type. Entry points raise to fail; ClusterError is shown by its message alone."""

    info: ClassVar[ResourceTypeInfo]
    """What it declares: name, properties and intervals. The log carries it to all nodes (see ``Config.types``)."""

    knows_its_service: ClassVar[bool] = True
    """False: ``service_runs`` is an opinion. It is waited for only a moment, and not asked when a lease has ended."""

    runs_foreign_code: ClassVar[bool] = False
    """True: ``check`` may run what administrators wrote, and is asked in a process of its own. Those of packages are
    anyway."""

    def __init__(self, resource: Resource) -> None:
        self.resource = resource

    def check_again(self) -> None:
        """Before ``online``: whether the private properties may be used here. Raises ClusterError(``bad-property``)."""
        values = {name: self.resource.properties[name] for name in self.resource.properties}
        wrong = check_private(self.info, values)
        if not wrong and takes(self.check, VALUES):  # Else it is a method of the type's own.
            wrong = tuple(self.check(complete_private(self.info, values)) or ())
        if wrong:
            raise ClusterError("bad-property", "; ".join(wrong))

    def open(self) -> None:  # noqa: B027 -- optional, unlike the others
        """Get ready; check what can be checked. Must start nothing, since the group may run elsewhere."""

    def close(self) -> None:  # noqa: B027 -- optional, unlike the others
        """Give back what ``open`` took."""

    def online(self) -> None:  # noqa: B027 -- optional, for a type that only monitors something
        """Start, and return when it serves. ``is_alive`` is asked right afterwards."""

    def offline(self) -> None:
        """Stop gracefully; the default calls ``terminate``. Whatever processes are left are killed afterwards.

        Raises ClusterError ``still-running`` or ``cannot-ask``; after these and after any other error the resource is
        terminated.
        """
        self.terminate()

    def expect(self, journey: Journey) -> None:  # noqa: B027 -- optional
        """For a type that ``travels``: it still runs elsewhere, and is to come here. Processes may be started that take
        its state; they must not serve, nor write anything shared. ``online`` of this instance follows, or their end.
        """

    def prepare_offline(self) -> None:  # noqa: B027 -- optional
        """Do what can be done while the service still serves; ``offline`` follows, also when this fails.

        What depends on the resource is stopped by then. Not called before ``terminate``.
        """

    def reload(self, changed: Sequence[str]) -> bool | None:
        """Take over changed private properties without going offline: those of these names have their new values now.

        False: they take effect when the resource is next brought online, and until then have their old values. After an
        error it is called again with the old values, which stay in effect on every node until the properties are set
        again. Called while the resource is online.
        """
        return False

    def terminate(self) -> None:  # noqa: B027 -- optional, unlike the others
        """Stop at once; whatever processes are left are killed. Also called when ``online`` failed halfway, when
        nothing runs, and again after the kill when it could not say that the service is gone.

        Raises ClusterError ``still-running`` or ``cannot-ask``; any other error is logged, and the resource counts as
        terminated when its processes are gone and ``service_runs`` does not say otherwise.
        """

    def promotion_obstacle(self) -> str:
        """Why this copy must not be promoted now, such as stale data; empty if it may be. Asked before ``promote``."""
        return ""

    def promote(self) -> None:
        """Lead the other copies from now on. For types whose ``online`` starts a copy that does not lead."""
        raise ClusterError("cannot-lead", f"the type {self.info.name} cannot be promoted by a Leadership")

    def demote(self) -> None:
        """Lead no more, and run on as a copy; return only when that is so. After an error it is terminated."""
        raise ClusterError("cannot-lead", f"the type {self.info.name} cannot be demoted")

    def follow(self, leader: Leader) -> None:  # noqa: B027 -- optional
        """Another copy has begun to lead, or led when this one came online. After an error it is called again."""

    def fitness(self) -> int | None:
        """How fit this copy is to lead; the greatest is chosen. Asked every few seconds. None: all are alike."""
        return None

    def service_runs(self) -> bool:
        """Whether the service runs, whoever started it and whatever its processes belong to.

        Asked before ``online``: what runs then was not started by the cluster, and is stopped first (``offline``, then
        ``terminate``) unless the private property AdoptRunning is 1; if it cannot be stopped, the online is refused.
        Asked again after ``offline`` and ``terminate``, when the processes of the resource are gone. Raises
        ClusterError ``cannot-ask``. False, the default, suits types whose processes are all that there is.
        """
        return False

    def find_running(self) -> str | Activity:
        """The probe: how the service is active on this node, as a clause such as "the unit is running"; or empty.

        Called on every possible owner before an administrator's start and in validation, outside the monitor and
        without ``open``. It must change nothing: the resource offers only properties, providers and ``run``. Any
        result refuses the start on other nodes, unless it is an ``Activity`` with weaker evidence. If the type has
        ``service_runs``, a text also means that the monitor can stop or adopt the service. The default calls it.
        """
        self.open()
        try:
            runs = self.service_runs()
        finally:
            self.close()
        evidence = Evidence.CERTAIN if self.knows_its_service else Evidence.REPORTED
        return Activity(text="its service is running", evidence=evidence, replaceable=True) if runs else ""

    @abstractmethod
    def looks_alive(self) -> bool:
        """A quick look; False leads to ``is_alive`` at once."""

    @abstractmethod
    def is_alive(self) -> bool:
        """A thorough look; False means that the resource has failed."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """What is wrong with these values, a sentence each: rules that need code and hold on every node.

        ``values`` are all private properties, of the right kinds and with the defaults filled in. Asked before they are
        stored, and not of a resource: there may be none yet. Asked again before ``online``.
        """
        return ()

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Run the server's own checker on these values and return its objections, which refuse the change.

        Called after ``check`` has passed, in a separate process on the owner of the group or on a possible owner. It
        must change nothing outside ``trial.folder``. Raises ClusterError(``cannot-check``) if it cannot judge.
        """
        return ()

    @classmethod
    def has_config_checker(cls, values: Mapping[str, PropertyValue]) -> bool:
        """Whether it is worth asking another node to run ``check_config``."""
        return any("check_config" in vars(each) for each in cls.__mro__ if each is not ResourceType)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """What keeps this node from running a resource with these values now, a sentence each, or raised.

        Asked of nodes that do not run it, so it may look (is the program there, the user, is the port free?) and must
        change nothing. :func:`clussvc.resources.types.needs.missing` looks for most of what services need.
        """
        return ()

    @classmethod
    def fingerprint(cls, values: Mapping[str, PropertyValue]) -> str:
        """Something short that must be equal on all nodes that may run it, such as the checksum of a script."""
        return ""

    @classmethod  # noqa: B027 -- optional
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Undo what ``remember`` wrote down, by a process that is dead now. Must bear that it was never made.

        It is as urgent as ``terminate``, and called from a thread of its own. Raises ClusterError ``still-running`` or
        ``cannot-ask``; after any error the resource counts as left, and it is called again.
        """

    def resource_control(self, code: str, argument: str) -> str:
        """Answer a control of the type's own."""
        raise ClusterError(
            "control-unknown", f"the type {self.info.name} of {self.resource.name!r} knows no control {code!r}"
        )


STILL_RUNNING: Final = "still-running"
CANNOT_ASK: Final = "cannot-ask"
"""Codes of the errors that say whether a service is gone; see the module's docstring."""

ADOPTS: Final = "AdoptRunning"
"""The private property by which an administrator says that a service that runs already is the one that is wanted: 1."""


def text_property(resource: Resource, name: str) -> str:
    """A property as a text, empty when it is not set."""
    return str(resource.properties.get(name) or "").strip()
