"""Type inspector: queries the resource types installed on this node without endangering the service.

Built-in types are called in this process. Third-party types and administrators' scripts are called in a separate
process, which is started on demand, stopped when idle, and killed if it hangs.
"""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from importlib.metadata import entry_points
from typing import Any, Final

from clussvc import codec
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.probes import Activity, Evidence, ResourceProbe
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.resources.traits import TRAITS_LEVEL
from clussvc.resources.sdk.probing import LIMIT_S as PROBE_LIMIT_S
from clussvc.resources.sdk.validation import code_of, suspension_summary
from clussvc.resources.types.base import ResourceType
from clussvc.resources.types.catalogue import (
    ENTRY_POINT_GROUP,
    TypeCatalogue,
    built_in_declarations,
    built_in_type,
    is_built_in_name,
)
from clussvc.resources.types.config_check import CHECK_TIMEOUT_S, ConfigCheck, has_checker

REPLY_TIMEOUT_S: Final = 10.0
"""Timeout of one request, which covers starting the interpreter, importing a package and running a check."""
READY_TIMEOUT_S: Final = 2.0
"""Timeout of a type's readiness check. A type or script that exceeds it is not called for its other resources."""
CLOUD_READY_TIMEOUT_S: Final = 12.0
"""Timeout of the readiness check of an address that a cloud API moves."""
BATCH_SIZE: Final = 50
"""Maximum number of resources per request."""
CLAIMS_CACHE_S: Final = 60.0
"""How long claims are reused. Every change needs those of all resources, but a script or an alias may be edited."""
IDLE_S: Final = 30.0
REPLY_BYTES_MAX: Final = 4 << 20


class TypeInspector:
    """Client of the inspector process. Thread-safe; requests to the process are serialised."""

    def __init__(self, *, node_name: str = "", background: bool = False) -> None:
        """With ``background``, no caller is waiting for the replies, and the process runs at a lower priority."""
        self._background = background
        self._node_name = node_name
        self._lock = threading.Lock()
        self._process: subprocess.Popen[bytes] | None = None
        self._idle_timer: threading.Timer | None = None
        self._claims: dict[str, Sequence[str]] = {}
        self._claims_until_s = 0.0

    def installed(self, config: Config | None = None) -> tuple[tuple[TypeDeclaration, ...], Mapping[str, str]]:
        """Return the declarations of all installed types, and the errors of the unusable ones by name.

        With ``config``, only the built-in types that it uses or does not know are imported.
        Raises ClusterError(``type-stuck``) if the packages cannot be inspected.
        """
        registered = []
        if config is not None:
            registered = [known.declaration for known in config.types.values()]
            registered = [info for info in registered if info.api_version or config.level < TRAITS_LEVEL]
            # An upgrade with pip may replace the files before a type is needed.
            TypeCatalogue().preload({resource.type for resource in config.resources.values()})
        built_in = built_in_declarations(registered)
        if not entry_points(group=ENTRY_POINT_GROUP):
            return built_in, {}
        with self._lock:
            # Use a new process, since a package may have changed.
            self._close()
            reply = self._request({"ask": "declarations"})
        declared = tuple(codec.from_plain(TypeDeclaration, each) for each in reply["declared"])
        return (*built_in, *declared), reply["troubles"]

    def problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Run a type's own check of these values; see ``ClusterAccess.value_problems``."""
        if (trusted := self._trusted(type_name)) is not None:
            return trusted.check(values)
        with self._lock:
            reply = self._request({"ask": "check", "type": type_name, "values": codec.to_plain(dict(values))})
        if "error" in reply:
            raise ClusterError(*reply["error"])
        return [str(each) for each in reply["problems"]]

    def claims(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> list[Sequence[str]]:
        """Return the claims for each type and its private properties. Raises ClusterError if they are unknown."""
        if time.monotonic() >= self._claims_until_s:
            self._claims, self._claims_until_s = {}, time.monotonic() + CLAIMS_CACHE_S
        known, keys, foreign = self._claims, list(map(repr, questions)), []
        for key, (name, values) in zip(keys, questions, strict=True):
            if key in known:
                continue
            if (trusted := self._trusted(name)) is None:
                foreign.append((key, [name, codec.to_plain(dict(values))]))
                continue
            try:
                known[key] = trusted.claims(values)
            except ClusterError as error:
                if error.retryable:
                    raise
                known[key] = (error.message,)
        for at in range(0, len(foreign), BATCH_SIZE):
            some = dict(foreign[at : at + BATCH_SIZE])
            with self._lock:
                reply = self._request({"ask": "claims", "resources": list(some.values())})
            known.update(zip(some, reply["found"], strict=True))
        return [known[key] for key in keys]

    def is_built_in(self, type_name: str) -> bool:
        """Return whether the type is built in."""
        return is_built_in_name(type_name)

    def probe(self, probes: Sequence[ResourceProbe], node_name: str) -> dict[ResourceId, Activity]:
        """Return which of these resources are active on this node. Raises ClusterError(``type-stuck``)."""
        question = {"ask": "probe", "probes": codec.to_plain(probes), "node": node_name}
        with self._lock:
            reply = self._request(question, PROBE_LIMIT_S + REPLY_TIMEOUT_S / 2)
            found = codec.from_plain(dict[ResourceId, Activity], reply["active"])
            if any(each.evidence is Evidence.UNKNOWN for each in found.values()):
                self._close()  # A probe may still be running in it.
        return found

    def _trusted(self, type_name: str) -> type[ResourceType] | None:
        """Return the class of a built-in type that runs no administrator's code, and so may be called in the
        service.
        """
        if not self.is_built_in(type_name):
            return None
        found = TypeCatalogue().find(type_name)
        return None if found.runs_foreign_code else found

    def checker_ignores(self, type_name: str) -> frozenset[str]:
        """Return ``ResourceType.checker_ignores``."""
        trusted = self._trusted(type_name)
        return trusted.checker_ignores if trusted is not None else frozenset()

    def has_checker(self, check: ConfigCheck) -> bool:
        """Return whether the type may have a configuration checker for these values; True if this node cannot tell."""
        built_in = built_in_type(check.type)
        if built_in is not None and built_in.reports_reload and check.changes_running:
            return True
        if (trusted := self._trusted(check.type)) is not None:
            return not trusted.skips_config_check(check) and has_checker(trusted, check.values)
        with self._lock:
            reply = self._request(
                {"ask": "has checker", "type": check.type, "values": codec.to_plain(dict(check.values))}
            )
        return bool(reply.get("has", True))

    def check_config(self, check: ConfigCheck) -> Sequence[str]:
        """Run the server's own checker on this node. Raises ClusterError if it cannot decide."""
        question = {"ask": "check config", "type": check.type, "values": codec.to_plain(dict(check.values))}
        with self._lock:
            reply = self._request({**question, "check": codec.to_plain(check)}, CHECK_TIMEOUT_S + REPLY_TIMEOUT_S / 2)
        if "error" in reply:
            raise ClusterError(*reply["error"])
        return [str(each) for each in reply["problems"]]

    def ready(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> list[Sequence[str]]:
        """Return, for each type and its private properties, why this node cannot run the resource.

        Raises ClusterError(``type-stuck``).
        """
        # These get a request each, so that a slow API does not make the other addresses count as not ready.
        cloud = {
            at: self._ready([(name, values)], CLOUD_READY_TIMEOUT_S)[0]
            for at, (name, values) in enumerate(questions)
            if (trusted := self._trusted(name)) and trusted.ready_calls_api(values)
        }
        others = iter(self._ready([each for at, each in enumerate(questions) if at not in cloud], READY_TIMEOUT_S))
        return [cloud[at] if at in cloud else next(others) for at in range(len(questions))]

    def _ready(
        self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]], timeout_s: float
    ) -> list[Sequence[str]]:
        found: list[Sequence[str]] = []
        for at in range(0, len(questions), BATCH_SIZE):
            some = [[name, codec.to_plain(dict(values))] for name, values in questions[at : at + BATCH_SIZE]]
            limit_s = REPLY_TIMEOUT_S + timeout_s * len(
                {code_of(*question) for question in questions[at : at + BATCH_SIZE]}
            )
            with self._lock:
                found += self._request({"ask": "ready", "resources": some, "limit_s": timeout_s}, limit_s)["problems"]
        return found

    def validate(
        self, questions: Sequence[tuple[str, Mapping[str, PropertyValue], bool]], *, all_paths: bool = False
    ) -> list[tuple[list[str], str, list[str]]]:
        """Return the problems, the fingerprint and the unexamined paths of each resource on this node.

        Each question holds the type, the private properties, and whether the resource runs on this node. A running
        resource is reported without problems, although its port is in use. With ``all_paths``, programs and files are
        also checked if they could be on a disk of the group.
        """
        found: list[tuple[list[str], str, list[str]]] = []
        for at in range(0, len(questions), BATCH_SIZE):
            some = [
                [name, codec.to_plain(dict(values)), runs] for name, values, runs in questions[at : at + BATCH_SIZE]
            ]
            with self._lock:
                request = {"ask": "drill", "resources": some, "all_paths": all_paths}
                reply = self._request(request, 2 * REPLY_TIMEOUT_S)
            found += [(*result, paths) for result, paths in zip(reply["found"], reply["unexamined"], strict=True)]
        return found

    def suspension_obstacles(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> list[str]:
        """Return, for each type and its private properties, why this node cannot suspend the resource, or ""."""
        found: list[str] = []
        for at in range(0, len(questions), BATCH_SIZE):
            some = [[name, codec.to_plain(dict(values))] for name, values in questions[at : at + BATCH_SIZE]]
            with self._lock:
                found += self._request({"ask": "obstacles", "resources": some}, 2 * REPLY_TIMEOUT_S)["found"]
        return found

    def suspension_summary(self, type_name: str) -> str:
        """Describe whether resources of the type can be suspended; empty if it is not installed."""
        if self.is_built_in(type_name):
            return suspension_summary(TypeCatalogue().find(type_name))
        with self._lock:
            return str(self._request({"ask": "suspension", "type": type_name, "values": {}}).get("summary", ""))

    def close(self) -> None:
        """Kill the process, if there is one, without waiting for a request in progress."""
        if process := self._process:
            process.kill()
        self._stop_process()

    def _stop_process(self) -> None:
        with self._lock:
            self._close()

    # --- The inspector process (hold the lock) ------------------------------------------------------------------------

    def _request(self, question: Mapping[str, Any], limit_s: float | None = None) -> dict[str, Any]:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        if self._process is None or self._process.poll() is not None:
            self._close()
            self._process = subprocess.Popen(
                [
                    sys.executable,
                    "-m",
                    "clussvc.service.type_inspector_main",
                    *(["patient"] if self._background else []),
                ],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env={**os.environ, "CLUSSVC_NODE": self._node_name},
                start_new_session=True,
            )
        try:
            reply = self._exchange(self._process, json.dumps(question).encode() + b"\n", limit_s or REPLY_TIMEOUT_S)
        except (OSError, ValueError) as error:
            self._close()
            raise ClusterError("type-stuck", f"it does not respond on this node: {error}", retryable=True) from error
        self._idle_timer = threading.Timer(IDLE_S, self._stop_process)
        self._idle_timer.daemon = True
        self._idle_timer.start()
        return reply

    def _exchange(self, process: subprocess.Popen[bytes], line: bytes, limit_s: float) -> dict[str, Any]:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(line)
        process.stdin.flush()
        answer = b""
        while not answer.endswith(b"\n"):
            if not select.select([process.stdout], [], [], limit_s)[0]:
                raise ValueError(f"no reply within {limit_s:.0f} s")
            # Read what has arrived, without waiting for more.
            chunk = process.stdout.read1(65_536)  # type: ignore[attr-defined]  # it is a BufferedReader
            if not chunk or len(answer) > REPLY_BYTES_MAX:
                raise ValueError("its process exited" if not chunk else "its reply is too long")
            answer += chunk
        reply: dict[str, Any] = json.loads(answer)
        return reply

    def _close(self) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        process, self._process, self._idle_timer = self._process, None, None
        if process is not None:
            process.kill()
            process.communicate()
