"""What a fence agent declares about itself."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True, kw_only=True)
class ParameterHelp:
    """A parameter as the agent's metadata describes it."""

    name: str
    doc: str
    default: str
    choices: tuple[str, ...]
    """The values that it accepts; empty if it accepts any text."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentMetadata:
    """The metadata of a fence agent."""

    description: str
    parameters: frozenset[str]
    """All accepted parameter names, including deprecated ones."""
    required: frozenset[str]
    """The required parameters, by their current names."""
    actions: frozenset[str]
    former: Mapping[str, str] = field(default_factory=dict)
    """The current name of each deprecated parameter."""
    leaves_running: bool = False
    """Whether the agent only isolates the machine, or infers from silence that it is off."""
    needs_unfencing: bool = False
    """Whether the node must run ``on`` for itself when it joins."""
    timeout_s: int = 0
    """The longest timeout that the agent declares for a power action or ``status``; 0 if it declares none."""
    help: tuple[ParameterHelp, ...] = field(default=(), compare=False)

    @property
    def powers_on(self) -> bool:
        """Whether ``on`` may follow ``off``. An agent that lists no actions is assumed to have the usual ones."""
        return not self.needs_unfencing and (not self.actions or "on" in self.actions)

    @property
    def machine_parameter(self) -> str:
        """The parameter that selects the machine on the device, if the agent needs one.

        As in Pacemaker, its value defaults to the node's name.
        """
        if "port_as_ip" in self.parameters:
            # The device controls one machine, and the parameter is an alias for its address.
            return ""
        if "plug" in self.parameters:
            return "plug"
        # An optional "port" may be a TCP port instead.
        return "port" if "port" in self.required else ""
