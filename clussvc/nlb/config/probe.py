"""Health probes (health checks) of port rules: values, parsing and validation.

A rule with a probe is drained on a host whose server does not answer. The probe is written after the rule's columns
(:mod:`clussvc.nlb.config.port_rule`)::

    probe=tcp                                           a connection to the first port of the rule is accepted
    probe=tcp:8080                                      ... to another port
    probe=http:/health                                  GET /health is answered with a status of 200..399
    probe=http:8080/health interval=500 limit=200 fall=2 rise=1

``interval`` is the time between the starts of two probes, and ``limit`` the timeout of one, both in milliseconds. The
server counts as down after ``fall`` consecutive failures, and as up again after ``rise`` consecutive successes. A host
that comes online accepts no clients for the rule until the first success, and one success is then enough.

A probe is a TCP check or an HTTP check, with rise and fall counts as in HAProxy.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final

from clussvc.model.messages import Message

INTERVAL_MS_MIN, INTERVAL_MS_MAX = 100, 60_000
"""Range of the probe interval. At the lower bound, 32 rules make 320 probes a second. Even then the closed connections,
which stay in ``TIME-WAIT`` for a minute, do not exhaust the ephemeral ports.
"""
INTERVAL_MS_DEFAULT = 1_000
"""Default probe interval. With three failures, a dead server is detected within three seconds. One probe a second is a
negligible load.
"""
LIMIT_MS_MIN = 10
FALL_DEFAULT = 3
"""Default number of failures before a server counts as down. One late answer from a busy server must not move its
clients to other servers that are equally busy.
"""
RISE_DEFAULT = 2
"""Default number of successes before a server counts as up. A server that is starting may answer once and then fail."""
COUNT_MAX = 10
PATH_LENGTH_MAX = 255

OPTIONS: Final = ("probe", "interval", "limit", "fall", "rise")
"""The options in a rule's text that belong to its probe."""


@unique
class ProbeKind(Enum):
    """The kind of check that a probe makes."""

    TCP = "tcp"
    """The connection is accepted. Note that the kernel also accepts connections for a hung server."""
    HTTP = "http"
    """A GET request is answered with a status in 200..399."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthProbe:
    """The target, timing and thresholds of a host's health check of its own server."""

    kind: ProbeKind = ProbeKind.TCP
    port: int = 0
    """The server's port, or 0 for the first port of the rule."""
    path: str = ""
    """The HTTP path with its leading slash, or empty for TCP."""
    interval_ms: int = INTERVAL_MS_DEFAULT
    limit_ms: int = INTERVAL_MS_DEFAULT
    """The timeout. It is at most the interval, so that probes never overlap."""
    fall: int = FALL_DEFAULT
    """Consecutive failures (1..10) after which the server counts as down."""
    rise: int = RISE_DEFAULT
    """Consecutive successes (1..10) after which the server counts as up."""

    @property
    def target(self) -> str:
        """The target as text, such as ``http:8080/health``."""
        port = str(self.port) if self.port else ""
        if self.kind is ProbeKind.HTTP:
            return f"http:{port}{self.path}"
        return f"tcp:{port}" if port else "tcp"

    def text(self) -> str:
        """Return the canonical text, without default values. :func:`parse_probe` accepts its options."""
        fields = [f"probe={shlex.quote(self.target)}"]
        if self.interval_ms != INTERVAL_MS_DEFAULT:
            fields.append(f"interval={self.interval_ms}")
        if self.limit_ms != self.interval_ms:
            fields.append(f"limit={self.limit_ms}")
        if self.fall != FALL_DEFAULT:
            fields.append(f"fall={self.fall}")
        if self.rise != RISE_DEFAULT:
            fields.append(f"rise={self.rise}")
        return " ".join(fields)

    def problems(self) -> tuple[str, ...]:
        """Return all problems with these numbers, as clauses."""
        found = []
        if not INTERVAL_MS_MIN <= self.interval_ms <= INTERVAL_MS_MAX:
            found.append(
                f"the interval of the probe is {self.interval_ms}; give milliseconds in"
                f" {INTERVAL_MS_MIN}..{INTERVAL_MS_MAX}"
            )
        elif not LIMIT_MS_MIN <= self.limit_ms <= self.interval_ms:
            found.append(
                f"the limit of the probe is {self.limit_ms}; give milliseconds in {LIMIT_MS_MIN}..{self.interval_ms},"
                " which is its interval"
            )
        for name, count in (("fall", self.fall), ("rise", self.rise)):
            if not 1 <= count <= COUNT_MAX:
                found.append(f"{name} is {count}; give a number of probes in 1..{COUNT_MAX}")
        return tuple(found)


def parse_probe(given: Mapping[str, str]) -> HealthProbe | str | None:
    """Parse options such as ``{"probe": "tcp", "fall": "2"}``. Return the probe, an error message, or None if absent.

    The option names must be lower case. The numbers are not validated.
    """
    text = given.get("probe")
    if text is None:
        lonely = next((name for name in OPTIONS if name in given), None)
        return Message("{lonely}= needs probe=", lonely=lonely) if lonely is not None else None
    found = re.fullmatch(r"(tcp)(?::([0-9]{1,5}))?|(http):([0-9]{1,5})?(/[!-~]*)", text, re.IGNORECASE)
    path = found[5] if found is not None and found[5] is not None else ""
    port = (found[2] or found[4]) if found is not None else None
    if found is None or len(path) > PATH_LENGTH_MAX or (port is not None and not 1 <= int(port) <= 65_535):
        return Message(
            "{text!r} is not a probe; give tcp, tcp:PORT, http:/PATH or http:PORT/PATH, the path with at most {limit}"
            " ASCII characters",
            text=text,
            limit=PATH_LENGTH_MAX,
        )
    numbers = {}
    for name in OPTIONS[1:]:
        value = given.get(name)
        if value is not None and not re.fullmatch(r"[0-9]{1,9}", value):
            return f"{name}= is {value!r}, which is not a number"
        if value is not None:
            numbers[name] = int(value)
    interval_ms = numbers.get("interval", INTERVAL_MS_DEFAULT)
    return HealthProbe(
        kind=ProbeKind.HTTP if path else ProbeKind.TCP,
        port=int(port) if port is not None else 0,
        path=path,
        interval_ms=interval_ms,
        limit_ms=numbers.get("limit", interval_ms),
        fall=numbers.get("fall", FALL_DEFAULT),
        rise=numbers.get("rise", RISE_DEFAULT),
    )
