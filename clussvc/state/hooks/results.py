"""What the hooks of a type return: verdicts on a change, problems, and needs from the host."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from clussvc.model.messages import Message
from clussvc.model.security.risks import RiskKind
from clussvc.model.suggestions import Action, Advice, Suggestion


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """One result of ``check_change``. Create it with one of the class methods."""

    kind: Literal["refusal", "warning", "note", "effect", "risk"]
    text: str
    property: str = ""
    remedy: str = ""
    code: str = "bad-property"
    risk_kind: str = ""
    """The kind of a risk. A refusal that has one becomes a risk in a restore, which waives refusals."""

    def sentence(self, resource_name: str) -> str:
        """Return the text as a whole sentence, without the remedy."""
        if not self.property:
            return self.text
        return f"Property {self.property} of resource {resource_name!r}: {self.text}."

    @classmethod
    def refusal(cls, name: str, reason: str, *, code: str = "bad-property") -> Verdict:
        """Refuse the change, or fail validation. ``reason`` has the problem of that property and the remedy, as
        clauses without a full stop, or as sentences if ``name`` is empty. A ``code`` that ends in ``-in-use`` gives the
        exit status of a taken address.
        """
        return cls(kind="refusal", property=name, text=reason, code=code)

    @classmethod
    def doubt(cls, name: str, reason: str) -> Verdict:
        """Like ``refusal``, for a value that is only probably wrong. It is accepted with a warning."""
        return cls(kind="warning", property=name, text=reason)

    @classmethod
    def risk(cls, name: str, reason: str, kind: str, *, code: str = "type-risk") -> Verdict:
        """Like ``refusal``, but the caller can accept it. ``kind`` is a kind of risk, such as ``loses-data``.
        Validation ignores it.
        """
        return cls(kind="risk", property=name, text=reason, code=code, risk_kind=RiskKind(kind).value)

    @classmethod
    def warning(cls, sentence: str, remedy: str = "", *, code: str = "type-warning") -> Verdict:
        """Warn of something that is not about one property. The texts are whole sentences."""
        return cls(kind="warning", text=sentence, remedy=remedy, code=code)

    @classmethod
    def note(cls, sentence: str) -> Verdict:
        """Add a sentence to the answer of the command. Validation ignores it."""
        return cls(kind="note", text=sentence)

    @classmethod
    def effect(cls, sentence: str) -> Verdict:
        """Replace the standard note on when a running resource applies the change. An empty text only removes that."""
        return cls(kind="effect", text=sentence)

    @classmethod
    def needs_level(cls, name: str, level: int, what: str = "it") -> Verdict:
        """Refuse a value that the nodes of a lower functional level do not understand."""
        reason = Message(
            "{what} needs functional level {level}; upgrade all nodes, then run '{command}'",
            what=what,
            level=level,
            command=Suggestion("upgrade finish"),
        )
        return cls.refusal(name, reason)


@dataclass(frozen=True, slots=True, kw_only=True)
class ResourceProblem:
    """One result of ``find_problems``. It shows in status, validation, the metrics and the console."""

    code: str
    """A fixed name for programs, such as ``primary-address-mismatch``. While there is a problem with the code
    ``operation-unfinished``, its group is not started on behalf of a group that depends on it.
    """
    summary: str
    """What is wrong, as a short clause that names the object."""
    cause: str
    """The root cause as a clause, without a full stop."""
    remedy: str
    """The next step as a sentence. If it is made with ``advice``, the console offers its command."""
    failed: bool = False
    """Whether the group does not do its job. Otherwise it is degraded."""
    resource: str = ""
    """The name of the resource whose group it concerns; by default the one that was examined."""
    whole_group: bool = False
    """Whether status lists it for that group, and not for the resource."""
    stops_replication: bool = False
    """Whether status gives it as the cause for the replicas of that resource that are out of sync."""
    action: Action | None = None
    """Taken from ``remedy``."""

    def __post_init__(self) -> None:
        if isinstance(self.remedy, Advice):
            object.__setattr__(self, "action", self.remedy.action)


@dataclass(frozen=True, slots=True, kw_only=True)
class Violation:
    """One result of ``find_violations``: an unsafe configuration that no change may add."""

    code: str
    """A fixed name for programs, which is the code of the refusal and of the finding in validation."""
    keys: tuple[str, ...]
    """Texts that identify it across changes, made of ids and not of names. It is new if none of them is known."""
    summary: str
    """What is wrong, as a sentence."""
    remedy: str
    """How to make it safe, as a sentence."""


@dataclass(frozen=True, slots=True)
class OpenPort:
    """A port that the firewall must let through. The number 0 is ignored."""

    number: int
    protocol: Literal["tcp", "udp"] = "tcp"
    addresses: tuple[str, ...] = ()
    """The destination addresses; by default the floating addresses of the resource's group."""
    purpose: str = ""
    """For messages; by default the name of the resource."""


@dataclass(frozen=True, slots=True)
class FilePattern:
    """Files that a server writes, as an AppArmor pattern below a directory, and one such file to test with."""

    directory: str
    """Empty for the run directory of the node."""
    pattern: str
    example: str


@dataclass(frozen=True, slots=True, kw_only=True)
class HostServer:
    """A server program that the type starts by itself, and that distributions also start and confine."""

    name: str
    units: tuple[str, ...] = ()
    """The systemd units with which distributions start it. They should not start at boot, or when it is upgraded."""
    programs: tuple[str, ...] = ()
    """Its programs, for which there may be AppArmor profiles."""
    directories: tuple[str, ...] = ()
    """The directories in which it writes. AppArmor is only queried if there are ``directories`` or ``files``."""
    files: tuple[str, ...] = ()
    """The files that it reads. Here and in ``directories``, a relative path starts at the resource's disk."""
    patterns: tuple[FilePattern, ...] = ()
    checks_config: bool = True
    """Whether ``check_config`` runs one of the programs, which then needs the trial's directory."""
    libraries: tuple[str, ...] = ()
    """The compiled modules that the type preloads into the server, by their import names."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HostNeeds:
    """The result of ``host_needs``. Validation warns of each need that a possible owner does not meet."""

    ports: tuple[OpenPort, ...] = ()
    """The ports that the firewall must let through."""
    server: HostServer | None = None
    """The server program, whose units and AppArmor profiles are checked."""
    units: tuple[str, ...] = ()
    """The systemd units that the resource starts. Nothing else should start or restart them."""
    packages: Mapping[str, str] = field(default_factory=dict)
    """Programs that must be installed, each with its package; see ``package_hint``."""
    kernel_settings: Mapping[str, int] = field(default_factory=dict)
    """The lowest acceptable value of each setting, by its name for sysctl."""
