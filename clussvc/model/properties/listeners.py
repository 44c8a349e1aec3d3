"""The servers that the cluster's settings start on every node: the web console with the HTTP API, and the metrics."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config

LISTENERS_TOPIC: Final = "listeners"
"""The node query for whether a node could use a port or a certificate."""
CONSOLE: Final = "web console"
METRICS: Final = "metrics"
LISTENERS_MAX: Final = 2
CONSOLE_PORT_DEFAULT: Final = 3345
PORT_MAX: Final = 65_535


@dataclass(frozen=True, slots=True, kw_only=True)
class Listener:
    """A server that the settings ask for."""

    name: str
    """What follows "cannot serve the" in a sentence."""
    port_setting: str
    port: int
    certificate: str = ""
    """The path of its certificate and key, if it does not use the node's."""
    is_permanent: bool = True
    """False if it starts only when a sign-in link is requested."""


def console_listener(config: Config) -> Listener | None:
    """Return the console's server, which also serves the HTTP API; None if it is turned off."""
    port_text = config.setting("ConsolePort")
    port = _port_of(port_text) if port_text else CONSOLE_PORT_DEFAULT
    if not port:
        return None
    return Listener(
        name=CONSOLE,
        port_setting="ConsolePort",
        port=port,
        certificate=config.setting("ConsoleCertificate"),
        is_permanent=bool(port_text) or config.setting("HttpApi") == "1",
    )


def listeners_of(config: Config) -> list[Listener]:
    """Return the servers that are not turned off."""
    console = console_listener(config)
    listeners = [] if console is None else [console]
    if port := _port_of(config.setting("MetricsPort")):
        listeners.append(Listener(name=METRICS, port_setting="MetricsPort", port=port))
    return listeners


def _port_of(text: str) -> int:
    """Return the port, or 0 if the text is not one."""
    is_port = text.isdecimal() and len(text) <= len(str(PORT_MAX)) and int(text) <= PORT_MAX
    return int(text) if is_port else 0
