"""OCF agent metadata: the parameters of an agent, and its actions with their timeouts.

The metadata are XML printed by a program, so they are validated: parameter names must be valid shell variable names,
and timeouts are capped.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final
from xml.etree import ElementTree

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.user_input import pacemaker_durations

PARAMETERS_MAX: Final = 500
TIMEOUT_MS: Final = 20_000
"""Pacemaker's default for an action that declares no timeout."""
TIMEOUT_MS_MAX: Final = 3_600_000
_TRUE_OR_FALSE: Final = frozenset({"true", "false", "yes", "no", "on", "off", "1", "0", "y", "n"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Parameter:
    """One parameter of an agent."""

    name: str
    kind: str
    """The declared content type, such as string, boolean or integer."""
    required: bool
    reloadable: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Metadata:
    """The parts of an agent's metadata that the cluster uses."""

    parameters: Mapping[str, Parameter]
    """The parameters by lower-case name."""
    timeouts_ms: Mapping[str, int]
    """The timeout of each action."""
    depths: tuple[int, ...]
    """The depths of the monitor action, lowest first."""

    @property
    def promotable(self) -> bool:
        """Whether the agent has a promoted role."""
        return "promote" in self.timeouts_ms

    def with_declared_names(self, given: Mapping[str, str]) -> dict[str, str]:
        """Return the values under the parameter names as the agent spells them. Undeclared names stay as they are."""
        known = {name: self.parameters.get(name.casefold()) for name in given}
        return {found.name if found else name: given[name] for name, found in known.items()}

    def problems(self, agent: str, given: Mapping[str, str]) -> Iterator[str]:
        """Yield the problems of these values according to the metadata."""
        folded = {name.casefold(): value for name, value in given.items()}
        for name, value in given.items():
            known = self.parameters.get(name.casefold())
            if known is None:
                names = ", ".join(each.name for each in self.parameters.values()) or "none"
                yield f"{name} is not a parameter of the agent {agent}, which has: {names}"
            elif known.kind == "integer" and not re.fullmatch(r"[+-]?\d+ *[A-Za-z%]*", value):
                yield f"{known.name} is {value!r}; the agent {agent} requires a number"
            elif known.kind == "boolean" and value.casefold() not in _TRUE_OR_FALSE:
                yield f"{known.name} is {value!r}; the agent {agent} requires true or false"
        for folded_name, known in self.parameters.items():
            if known.required and not folded.get(folded_name):
                yield f"{known.name} is required by the agent {agent} and is not set"


def as_text(value: PropertyValue) -> str:
    """Convert a private property to the text that an agent receives."""
    return " ".join(value) if isinstance(value, tuple) else str(value)


def parse_metadata(agent: str, text: str) -> Metadata:
    """Parse the XML of an agent's metadata. Raises ClusterError(``agent-broken``)."""
    start = text.find("<?xml")
    try:
        if "<!ENTITY" in text:
            raise ValueError("they define entities")
        root = ElementTree.fromstring(text[max(start, 0) :].strip())  # noqa: S314 -- without entities it is harmless
        if root.tag != "resource-agent":
            raise ValueError(f"their root element is {root.tag!r}")
        parameters = [_parameter(each) for each in root.iterfind("parameters/parameter")]
        if len(parameters) > PARAMETERS_MAX:
            raise ValueError(f"they name {len(parameters)} parameters")
    except (ElementTree.ParseError, ValueError) as error:
        raise ClusterError("agent-broken", f"the metadata of the agent {agent} cannot be used: {error}") from error
    actions = [each.attrib for each in root.iterfind("actions/action") if each.get("name")]
    timeouts: dict[str, int] = {}
    for action in actions:
        timeouts[action["name"]] = max(
            timeouts.get(action["name"], 0), duration_ms(action.get("timeout", "")) or TIMEOUT_MS
        )
    depths = {int(each["depth"]) for each in actions if each["name"] == "monitor" and _is_depth(each.get("depth", ""))}
    return Metadata(
        parameters={each.name.casefold(): each for each in parameters},
        timeouts_ms=timeouts,
        depths=tuple(sorted(depths)) or (0,),
    )


def _parameter(element: ElementTree.Element) -> Parameter:
    name, content = element.get("name", ""), element.find("content")
    if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]{0,200}", name):
        raise ValueError(f"they name a parameter {name[:50]!r}")
    has_default = content is not None and bool(content.get("default"))
    return Parameter(
        name=name,
        kind=content.get("type", "string") if content is not None else "string",
        # Some agents mark a parameter as required and also give it a default.
        required=element.get("required") in ("1", "true") and not has_default,
        reloadable=element.get("reloadable") in ("1", "true"),
    )


def _is_depth(text: str) -> bool:
    return text.isascii() and text.isdecimal() and len(text) < 4


def duration_ms(text: str) -> int:
    """Parse an agent's duration, up to TIMEOUT_MS_MAX. Returns 0 if it is invalid."""
    return min(pacemaker_durations.duration_ms(text) or 0, TIMEOUT_MS_MAX)
