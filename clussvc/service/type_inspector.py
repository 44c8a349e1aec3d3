"""What resource types say of themselves on this node, asked without harm to the service.

Types that come with the product are asked here. Those of packages, and what runs scripts of administrators, are asked
in a process of their own, which is started when it is needed, ended when it has been idle, and killed when it hangs.
"""

from __future__ import annotations

import json
import select
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from importlib.metadata import entry_points
from typing import Any, Final

from clussvc import codec
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import PropertyValue
from clussvc.model.probes import Activity, Evidence, Probe
from clussvc.model.resource_type import TypeDeclaration
from clussvc.resources.types.base import ResourceType
from clussvc.resources.types.catalogue import ENTRY_POINT_GROUP, TypeCatalogue, built_in_declarations
from clussvc.resources.types.probing import LIMIT_S as PROBE_LIMIT_S
from clussvc.resources.types.trial import CHECK_LIMIT_S, ConfigCheck, has_checker

ANSWER_S: Final = 10.0
"""How long a question may take: the interpreter starts, a package is imported, and a check looks at something."""
READY_S: Final = 2.0
"""How long a type may look whether a resource could run; one that takes longer is not asked about the next ones."""
TOGETHER: Final = 50
"""About so many resources it is asked at once."""
IDLE_S: Final = 30.0
ANSWER_BYTES_MAX: Final = 4 << 20


class TypeInspector:
    """All methods may be called from any thread; questions to the process wait for each other."""

    def __init__(self, *, patient: bool = False) -> None:
        """``patient``: nobody waits for the answers, so its process lets others go first."""
        self._patient = patient
        self._lock = threading.Lock()
        self._process: subprocess.Popen[bytes] | None = None
        self._end: threading.Timer | None = None
        self._built_in: tuple[TypeDeclaration, ...] = ()

    def installed(self) -> tuple[tuple[TypeDeclaration, ...], Mapping[str, str]]:
        """What all types declare that are installed here, and of those that cannot be used, why not, by their names.

        Raises ClusterError(``type-stuck``) when the packages cannot be looked at.
        """
        self._built_in = self._built_in or built_in_declarations()
        if not entry_points(group=ENTRY_POINT_GROUP):
            return self._built_in, {}
        with self._lock:
            # Another process than before: a package may have been changed since.
            self._close()
            said = self._ask({"ask": "declarations"})
        declared = tuple(codec.from_plain(TypeDeclaration, each) for each in said["declared"])
        return (*self._built_in, *declared), said["troubles"]

    def problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """See ports.ClusterAccess.value_problems."""
        if (trusted := self._trusted(type_name)) is not None:
            return trusted.check(values)
        with self._lock:
            said = self._ask({"ask": "check", "type": type_name, "values": codec.to_plain(dict(values))})
        if "error" in said:
            raise ClusterError(*said["error"])
        return [str(each) for each in said["problems"]]

    def is_built_in(self, type_name: str) -> bool:
        """Whether the type comes with the product."""
        self._built_in = self._built_in or built_in_declarations()
        return any(each.name.casefold() == type_name.casefold() for each in self._built_in)

    def probe(self, probes: Sequence[Probe], node_name: str) -> dict[ResourceId, Activity]:
        """Which of these resources are active on this node. Raises ClusterError(``type-stuck``)."""
        question = {"ask": "probe", "probes": codec.to_plain(probes), "node": node_name}
        with self._lock:
            said = self._ask(question, PROBE_LIMIT_S + ANSWER_S / 2)
            found = codec.from_plain(dict[ResourceId, Activity], said["active"])
            if any(each.evidence is Evidence.UNKNOWN for each in found.values()):
                self._close()  # A probe may still be running in it.
        return found

    def _trusted(self, type_name: str) -> type[ResourceType] | None:
        """The class of a built-in type that runs no administrator's code, and so may be called in the service."""
        if not self.is_built_in(type_name):
            return None
        found = TypeCatalogue().find(type_name)
        return None if found.runs_foreign_code else found

    def has_checker(self, check: ConfigCheck) -> bool:
        """Whether the type may have a configuration checker for these values. True if this node cannot tell."""
        if check.is_needless:
            return False
        if (trusted := self._trusted(check.type)) is not None:
            return has_checker(trusted, check.values)
        with self._lock:
            said = self._ask({"ask": "has checker", "type": check.type, "values": codec.to_plain(dict(check.values))})
        return bool(said.get("has", True))

    def check_config(self, check: ConfigCheck) -> Sequence[str]:
        """Run the server's own checker on this node. Raises ClusterError if it cannot judge."""
        question = {"ask": "check config", "type": check.type, "values": codec.to_plain(dict(check.values))}
        with self._lock:
            said = self._ask({**question, "check": codec.to_plain(check)}, CHECK_LIMIT_S + ANSWER_S / 2)
        if "error" in said:
            raise ClusterError(*said["error"])
        return [str(each) for each in said["problems"]]

    def ready(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> list[Sequence[str]]:
        """What keeps this node from running resources of these types with these private properties, for each of them.

        Raises ClusterError(``type-stuck``).
        """
        found: list[Sequence[str]] = []
        for at in range(0, len(questions), TOGETHER):
            some = [[name, codec.to_plain(dict(values))] for name, values in questions[at : at + TOGETHER]]
            limit_s = ANSWER_S + READY_S * len({name for name, _ in some})
            with self._lock:
                found += self._ask({"ask": "ready", "resources": some, "limit_s": READY_S}, limit_s)["problems"]
        return found

    def drill(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue], bool]]) -> list[tuple[list[str], str]]:
        """For somebody who waits: all that is wrong with each here, and its fingerprint. The third of a question: it
        runs here, so nothing is wrong, though its port is taken."""
        found: list[tuple[list[str], str]] = []
        for at in range(0, len(questions), TOGETHER):
            some = [[name, codec.to_plain(dict(values)), runs] for name, values, runs in questions[at : at + TOGETHER]]
            with self._lock:
                found += self._ask({"ask": "drill", "resources": some}, 2 * ANSWER_S)["found"]
        return found

    def close(self) -> None:
        """End the process, if there is one; a question under way is not waited for."""
        if process := self._process:
            process.kill()
        self._rest()

    def _rest(self) -> None:
        with self._lock:
            self._close()

    # --- the process, under the lock ----------------------------------------------------------------------------------

    def _ask(self, question: Mapping[str, Any], limit_s: float | None = None) -> dict[str, Any]:
        if self._end is not None:
            self._end.cancel()
        if self._process is None or self._process.poll() is not None:
            self._close()
            self._process = subprocess.Popen(
                [sys.executable, "-m", "clussvc.service.type_inspector_main", *(["patient"] if self._patient else [])],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                start_new_session=True,
            )
        try:
            said = self._exchange(self._process, json.dumps(question).encode() + b"\n", limit_s or ANSWER_S)
        except (OSError, ValueError) as error:
            self._close()
            raise ClusterError("type-stuck", f"it does not answer on this node: {error}", retryable=True) from error
        self._end = threading.Timer(IDLE_S, self._rest)
        self._end.daemon = True
        self._end.start()
        return said

    def _exchange(self, process: subprocess.Popen[bytes], line: bytes, limit_s: float) -> dict[str, Any]:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(line)
        process.stdin.flush()
        answer = b""
        while not answer.endswith(b"\n"):
            if not select.select([process.stdout], [], [], limit_s)[0]:
                raise ValueError(f"nothing came within {limit_s:.0f} s")
            # What has arrived, without waiting for more.
            chunk = process.stdout.read1(65_536)  # type: ignore[attr-defined]  # it is a BufferedReader
            if not chunk or len(answer) > ANSWER_BYTES_MAX:
                raise ValueError("its process ended" if not chunk else "its answer has no end")
            answer += chunk
        said: dict[str, Any] = json.loads(answer)
        return said

    def _close(self) -> None:
        if self._end is not None:
            self._end.cancel()
        process, self._process, self._end = self._process, None, None
        if process is not None:
            process.kill()
            process.communicate()
