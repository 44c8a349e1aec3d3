"""Log level, log size and tracing of the running service (``cluster log /level /size /trace``).

They are set by private properties of the cluster. A trace logs the events and actions of the core. It shows only
selected fields, so no property value gets into the log.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

import structlog

from clussvc.model.config import Config
from clussvc.model.service_log.tracing import COMPONENTS, LOG_LEVELS
from clussvc.model.user_input.notification import event_patterns
from clussvc.system.service_log.log import adjust

WITHIN: Final = ("event", "command", "report", "proposal", "update")
SHOWN: Final = ("index", "request", "epoch", "state", "phase", "incarnation", "until_ms", "fate", "wanted", "off")

log = structlog.get_logger()


class Tracing:
    """Applies the log settings and writes traces. Used by the core thread."""

    def __init__(self) -> None:
        self._private: object = None
        self._traced: dict[str, str] = {}

    def trace_turn(self, config: Config | None, event: object, actions: Iterable[object]) -> None:
        """Apply changed settings and trace one turn of the core."""
        if config is not None and config.private is not self._private:
            self._private, size = config.private, config.setting("ClusterLogSize")
            wanted = event_patterns(config.setting("ClusterLogTrace"))
            self._traced = {name: each for each in wanted for name in COMPONENTS.get(each, "").split()}
            level = "debug" if self._traced else LOG_LEVELS.get(config.setting("ClusterLogLevel"))
            adjust(level, int(size[:4]) << 20 if size.isdecimal() else 0)
        if self._traced and config is not None:
            for each in (event, *actions):
                kinds, fields = _unwrap(each, config)
                if kinds[-1] != "LeaseExtended" and (part := next(filter(None, map(self._traced.get, kinds)), None)):
                    log.debug(f"trace.{part}", what="/".join(kinds), **fields)


def _unwrap(thing: Any, config: Config) -> tuple[list[str], dict[str, object]]:
    kinds, fields = [], dict[str, object]()
    named: dict[str, Any] = {"resource": config.resources, "group": config.groups, "to": config.nodes}
    while thing is not None:
        kinds.append(type(thing).__name__)
        fields |= {name: getattr(thing, name) for name in SHOWN if hasattr(thing, name)}
        for name, known in named.items():
            if (key := getattr(thing, name, None)) in known:
                fields[name] = f"{known[key].name} ({key})"
        if received := getattr(thing, "heartbeats", None) if kinds[-1] == "HeartbeatsReceived" else None:
            fields["of"] = ",".join(config.node_name(each.heartbeat.sender) for each in received)
        several = getattr(thing, "reports", ())
        thing = several[0] if several else next((getattr(thing, one) for one in WITHIN if hasattr(thing, one)), None)
    return kinds, fields
