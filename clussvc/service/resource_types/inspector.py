"""Type inspector: queries the resource types installed on this node without endangering the service.

Built-in types are called in this process. Third-party types and administrators' scripts are called in a separate
process, which is started on demand, stopped when idle, and killed if it hangs.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.probes import Activity, Evidence, ResourceProbe
from clussvc.model.resources.resource_type import TypeDeclaration, TypeFault
from clussvc.model.security.redaction import Redactor
from clussvc.plugin.sdk.catalogue import BrokenType, PackageType, package_points
from clussvc.plugin.sdk.hook_runner import run_hook
from clussvc.plugin.sdk.validation import code_of, suspension_summary
from clussvc.plugin.types.base import ResourceType
from clussvc.plugin.types.config_check import ConfigCheck, has_checker, timeout_of
from clussvc.resources.catalogue import built_in_declarations, built_in_type, installed_types, is_built_in_name
from clussvc.service.resource_types.packages import Inventory, Packages, Stamp, installation_stamp
from clussvc.service.resource_types.probing import LIMIT_S as PROBE_LIMIT_S
from clussvc.setup.leftovers import guard_request
from clussvc.state.hooks.calls import Answer, HookCall, NoAnswer, visible_part
from clussvc.state.resources.known_types import type_of
from clussvc.system import codec
from clussvc.system.process.procfs import run_delay_s

REPLY_TIMEOUT_S: Final = 10.0
"""Timeout of one request, which covers starting the interpreter, importing a package and running a check."""
STARVED_MAX_S: Final = 120.0
"""How much waiting for a processor is added to the timeout of a background request. On a busy node, killing the process
would only repeat its start, again and again.
"""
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

Question = tuple[Any, ...]
"""The name of a type, and what it is asked about one resource."""


class TypeInspector:
    """Client of the inspector process. Thread-safe; requests to the process are serialised."""

    def __init__(self, *, node_name: str = "", background: bool = False, packages: Packages | None = None) -> None:
        """With ``background``, no caller is waiting for the replies, and the process runs at a lower priority."""
        self.packages = packages or Packages()
        self._background = background
        self._stamp: Stamp = ()
        self._node_name = node_name
        self._lock = threading.Lock()
        self._process: subprocess.Popen[bytes] | None = None
        self._idle_timer: threading.Timer | None = None
        self._claims: dict[str, Sequence[str]] = {}
        self._claims_until_s = 0.0

    def installed(self, config: Config | None = None) -> tuple[tuple[TypeDeclaration, ...], Mapping[str, TypeFault]]:
        """Return the declarations of all installed types, and the faults of the unusable ones by case-folded name.

        With ``config``, only the built-in types that it uses or does not know are imported.
        """
        registered = []
        if config is not None:
            registered = [known.declaration for known in config.types.values() if known.declaration.api_version]
            # An upgrade with pip may replace the files before a type is needed.
            installed_types().preload({resource.type for resource in config.resources.values()})
        built_in = built_in_declarations(registered)
        inventory = self._inspect_packages(retry=config is not None)
        self.packages.store(inventory)
        return (*built_in, *(known.declaration for known in inventory.types.values())), inventory.faults

    def _inspect_packages(self, *, retry: bool) -> Inventory:
        """Import each type by itself, so that a hang or an exit affects no other. Commands do not ``retry`` it."""
        stamp, known = installation_stamp(), self.packages.current()
        types, faults = {}, {}
        # Use a new process, since a package may have changed, and keep this one's free for other requests.
        with contextlib.closing(TypeInspector(node_name=self._node_name)) as fresh:
            for name in package_points():
                if name in known.faults and not retry:
                    faults[name] = known.faults[name]
                    continue
                try:
                    reply = fresh._ask({"ask": "package type", "type": name})
                    if "fault" in reply:
                        faults[name] = codec.from_plain(TypeFault, reply["fault"])
                    else:
                        types[name] = codec.from_plain(PackageType, reply["type"])
                except ClusterError as error:
                    faults[name] = BrokenType(
                        name, f"cannot be loaded: its import did not finish ({error.__cause__ or error.message})"
                    ).fault
        return Inventory(stamp=stamp, types=types, faults=faults)

    def call_hook(self, config: Config, call: HookCall, redactor: Redactor | None = None) -> Sequence[Answer]:
        """Call a hook of a type; see ``ClusterAccess.call_hook``. What a package says is redacted."""
        try:
            if is_built_in_name(call.type):
                return run_hook(installed_types().find(call.type), config, call)
            if not self.packages.may_define(call.type, call.hook):
                return [Answer()] * len(call.resources)
            self.packages.require_usable(call.type)
            visible = visible_part(config, type_of(config, call.resources[0]).package)
            reply = self._ask({"ask": "hook", "config": codec.to_plain(visible), "call": codec.to_plain(call)})
            redact = (redactor or Redactor()).redact_nested
            for answer in reply["answers"]:
                answer |= {key: redact(answer[key]) for key in ("verdicts", "problems", "violations", "error")}
            return codec.from_plain(list[Answer], reply["answers"])
        except ClusterError as error:
            if error.retryable:
                return [NoAnswer(error=f"{call.hook} failed: {error.message}")] * len(call.resources)
            return [Answer(error=error.message)] * len(call.resources)

    def guard_starts(self, node: Path, resources: Sequence[Resource]) -> None:
        """Call ``guard_starts`` of the packages' types. Raises the first ClusterError, after it has called them all."""
        errors = []
        for name, known in self.packages.inventory.types.items():
            if "guard_starts" in known.methods:
                try:
                    self._ask(guard_request(name, node, resources))
                except ClusterError as error:
                    errors.append(error)
        if errors:
            raise errors[0]

    def problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Run a type's own check of these values; see ``ClusterAccess.value_problems``."""
        if (trusted := self._trusted(type_name)) is not None:
            return trusted.check(values)
        reply = self._ask({"ask": "check", "type": type_name, "values": codec.to_plain(dict(values))})
        return [str(each) for each in reply["problems"]]

    def claims(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> list[Sequence[str]]:
        """Return the claims for each type and its private properties. Raises ClusterError if they are unknown."""
        if time.monotonic() >= self._claims_until_s:
            self._claims, self._claims_until_s = {}, time.monotonic() + CLAIMS_CACHE_S
        known, keys = self._claims, list(map(repr, questions))
        foreign = {}
        for key, (name, values) in zip(keys, questions, strict=True):
            if key in known:
                continue
            if (trusted := self._trusted(name)) is None:
                foreign[key] = name, values
                continue
            try:
                known[key] = trusted.claims(values)
            except ClusterError as error:
                if error.retryable:
                    raise
                known[key] = (error.message,)

        def ask(batch: Sequence[Question]) -> Any:
            return self._ask({"ask": "claims", "resources": _plain(batch)})["found"]

        claims = self._by_package(list(foreign.values()), ask, lambda error: [error.message] * error.retryable)
        known.update(zip(foreign, claims, strict=True))
        return [known[key] for key in keys]

    def probe(self, probes: Sequence[ResourceProbe], node_name: str) -> dict[ResourceId, Activity]:
        """Return which of these resources are active on this node. Raises ClusterError(``type-stuck``)."""

        def ask(batch: Sequence[tuple[str, ResourceProbe]]) -> list[Activity | None]:
            question = {"ask": "probe", "probes": codec.to_plain([probe for _, probe in batch]), "node": node_name}
            reply = self._ask(question, PROBE_LIMIT_S + REPLY_TIMEOUT_S / 2)
            active = codec.from_plain(dict[ResourceId, Activity], reply["active"])
            if any(activity.evidence is Evidence.UNKNOWN for activity in active.values()):
                self._stop_process()  # A probe may still be running in it.
            return [active.get(probe.resource) for _, probe in batch]

        def unknown(error: ClusterError) -> Activity | None:
            return Activity(text=error.message, evidence=Evidence.UNKNOWN) if error.retryable else None

        activities = self._by_package([(probe.type, probe) for probe in probes], ask, unknown, len(probes))
        return {probe.resource: activity for probe, activity in zip(probes, activities, strict=True) if activity}

    def _trusted(self, type_name: str) -> type[ResourceType] | None:
        """Return the class of a built-in type that runs no administrator's code, and so may be called in the
        service.
        """
        if not is_built_in_name(type_name):
            return None
        found = installed_types().find(type_name)
        return None if found.runs_foreign_code else found

    def checker_ignores(self, type_name: str) -> frozenset[str]:
        """Return ``ResourceType.checker_ignores``."""
        if is_built_in_name(type_name):
            return installed_types().find(type_name).checker_ignores
        known = self.packages.inventory.types.get(type_name.casefold())
        return known.checker_ignores if known else frozenset()

    def has_checker(self, check: ConfigCheck) -> bool:
        """Return whether the type may have a configuration checker for these values; True if this node cannot tell."""
        built_in = built_in_type(check.type)
        reports_reload = built_in.reports_reload if built_in else self.packages.defines(check.type, "reports_reload")
        if reports_reload and check.changes_running:
            return True
        if (trusted := self._trusted(check.type)) is not None:
            return not trusted.skips_config_check(check) and has_checker(trusted, check.values)
        try:
            reply = self._ask({"ask": "has checker", "type": check.type, "values": codec.to_plain(dict(check.values))})
        except ClusterError as error:
            if error.retryable:
                raise
            return True
        return bool(reply["has"])

    def check_config(self, check: ConfigCheck) -> Sequence[str]:
        """Run the server's own checker on this node. Raises ClusterError if it cannot decide."""
        question = {"ask": "check config", "type": check.type, "values": codec.to_plain(dict(check.values))}
        reply = self._ask({**question, "check": codec.to_plain(check)}, timeout_of(check) + REPLY_TIMEOUT_S / 2)
        return [str(each) for each in reply["problems"]]

    def ready(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> list[Sequence[str]]:
        """Return, for each type and its private properties, why this node cannot run the resource.

        Raises ClusterError(``type-stuck``).
        """
        # These get a request each, so that a slow API does not make the other addresses count as not ready.
        cloud = {
            at: self._ready([(name, values)], CLOUD_READY_TIMEOUT_S)[0]
            for at, (name, values) in enumerate(questions)
            if self._ready_calls_api(name, values)
        }
        others = iter(self._ready([each for at, each in enumerate(questions) if at not in cloud], READY_TIMEOUT_S))
        return [cloud[at] if at in cloud else next(others) for at in range(len(questions))]

    def _ready_calls_api(self, type_name: str, values: Mapping[str, PropertyValue]) -> bool:
        if (built_in := built_in_type(type_name)) is not None:
            return built_in.ready_calls_api(values)
        return self.packages.defines(type_name, "ready_calls_api")

    def _ready(self, questions: Sequence[Question], timeout_s: float) -> list[Sequence[str]]:
        def ask(batch: Sequence[Question]) -> Any:
            limit_s = REPLY_TIMEOUT_S + timeout_s * len({code_of(*question) for question in batch})
            return self._ask({"ask": "ready", "resources": _plain(batch), "limit_s": timeout_s}, limit_s)["problems"]

        return self._by_package(questions, ask, lambda error: [error.message])

    def validate(
        self, questions: Sequence[tuple[str, Mapping[str, PropertyValue], bool]], *, all_paths: bool = False
    ) -> list[tuple[list[str], str, list[str]]]:
        """Return the problems, the fingerprint and the unexamined paths of each resource on this node.

        Each question holds the type, the private properties, and whether the resource runs on this node. A running
        resource is reported without problems, although its port is in use. With ``all_paths``, programs and files are
        also checked if they could be on a disk of the group.
        """

        def ask(batch: Sequence[Question]) -> list[Any]:
            reply = self._ask({"ask": "drill", "resources": _plain(batch), "all_paths": all_paths}, 2 * REPLY_TIMEOUT_S)
            return [(*result, paths) for result, paths in zip(reply["found"], reply["unexamined"], strict=True)]

        return self._by_package(questions, ask, lambda error: ([error.message], "", []))

    def suspension_obstacles(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> list[str]:
        """Return, for each type and its private properties, why this node cannot suspend the resource, or ""."""

        def ask(batch: Sequence[Question]) -> Any:
            return self._ask({"ask": "obstacles", "resources": _plain(batch)}, 2 * REPLY_TIMEOUT_S)["found"]

        return self._by_package(questions, ask, lambda error: error.message * error.retryable)

    def suspension_summary(self, type_name: str) -> str:
        """Describe whether resources of the type can be suspended; empty if it is not installed."""
        if is_built_in_name(type_name):
            return suspension_summary(installed_types().find(type_name))
        try:
            return str(self._ask({"ask": "suspension", "type": type_name, "values": {}})["summary"])
        except ClusterError:
            return ""

    def close(self) -> None:
        """Kill the process, if there is one, without waiting for a request in progress."""
        if process := self._process:
            process.kill()
        self._stop_process()

    def _stop_process(self) -> None:
        with self._lock:
            self._close()

    def _by_package(
        self,
        questions: Sequence[Question],
        ask: Callable[[Sequence[Question]], Sequence[Any]],
        failed: Callable[[ClusterError], Any],
        batch_size: int = BATCH_SIZE,
    ) -> list[Any]:
        """Return an answer to each question. The type of a package gets requests of its own, so that its failure is
        the answer only for its own resources. A failure of built-in types raises ClusterError(``type-stuck``).
        """
        positions: dict[str, list[int]] = {}
        for at, (name, *_) in enumerate(questions):
            positions.setdefault("" if is_built_in_name(name) else name, []).append(at)
        answers: dict[int, Any] = {}
        for name, own in positions.items():
            try:
                self.packages.require_usable(name)
                for batch in (own[first : first + batch_size] for first in range(0, len(own), batch_size)):
                    answers.update(zip(batch, ask([questions[at] for at in batch]), strict=True))
            except ClusterError as error:
                if not name:
                    raise
                answers = dict.fromkeys(own, failed(error)) | answers
        return [answers[at] for at in range(len(questions))]

    def _ask(self, question: Mapping[str, Any], limit_s: float | None = None) -> dict[str, Any]:
        """Send one request. Raises ClusterError: the error in the reply, ``type-broken`` or ``type-stuck``."""
        if "type" in question and not is_built_in_name(question["type"]):
            self.packages.require_usable(question["type"])
        with self._lock:
            reply = self._request(question, limit_s)
        if "error" in reply:
            raise ClusterError(*reply["error"], retryable=reply.get("retryable", False))
        return reply

    # --- The inspector process (hold the lock) ------------------------------------------------------------------------

    def _request(self, question: Mapping[str, Any], limit_s: float | None = None) -> dict[str, Any]:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        stamp = installation_stamp()
        if self._process is None or self._process.poll() is not None or stamp != self._stamp:
            self._close()
            self._stamp = stamp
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
            raise ClusterError(
                "type-stuck", f"it does not respond on this node: {error_text(error)}", retryable=True
            ) from error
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
            if not self._wait_readable(process, limit_s):
                raise ValueError(f"no reply within {limit_s:.0f} s")
            # Read what has arrived, without waiting for more.
            chunk = process.stdout.read1(65_536)  # type: ignore[attr-defined]  # it is a BufferedReader
            if not chunk or len(answer) > REPLY_BYTES_MAX:
                raise ValueError("its process exited" if not chunk else "its reply is too long")
            answer += chunk
        reply: dict[str, Any] = json.loads(answer)
        return codec.attach_facts(reply, reply.pop("facts"))

    def _wait_readable(self, process: subprocess.Popen[bytes], limit_s: float) -> bool:
        """Wait for output. The time in which a background process waits for a processor does not count."""
        assert process.stdout is not None
        before_s, granted_s = run_delay_s(process.pid), 0.0
        while not select.select([process.stdout], [], [], limit_s)[0]:
            starved_s = min(run_delay_s(process.pid) - before_s, STARVED_MAX_S) if self._background else 0.0
            limit_s, granted_s = starved_s - granted_s, starved_s
            if limit_s <= 0:
                return False
        return True

    def _close(self) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        process, self._process, self._idle_timer = self._process, None, None
        if process is not None:
            process.kill()
            # A child of a type may still hold the pipes, so do not read them to their end.
            with contextlib.suppress(OSError), process:
                process.wait()


def _plain(questions: Sequence[Question]) -> list[list[Any]]:
    return [[name, codec.to_plain(dict(values)), *rest] for name, values, *rest in questions]
