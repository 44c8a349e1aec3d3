"""The process in which types of installed packages, and scripts, are asked about themselves.

``python -m clussvc.service.type_inspector_main``: a question a line on standard input, an answer a line on standard
output, both JSON. What is imported here may do anything, so it is done apart from the service and from the monitors.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from clussvc import codec
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.probes import Probe
from clussvc.model.resource_type import complete_private, missing_values
from clussvc.resources.types.catalogue import TypeCatalogue, package_declarations
from clussvc.resources.types.probing import run_probes
from clussvc.resources.types.questions import ask_check, ask_ready
from clussvc.resources.types.trial import ConfigCheck, has_checker, run_check
from clussvc.service.priority import give_priority_back

PATIENT_NICE: Final = 5
"""A third of an ordinary share. With less a busy machine answers too late, and a late answer means "not ready"."""


def answer(question: dict[str, Any]) -> dict[str, Any]:
    """What the service wants to know."""
    if question["ask"] == "declarations":
        declared, troubles = package_declarations()
        return {"declared": [codec.to_plain(each) for each in declared], "troubles": dict(troubles)}
    if question["ask"] == "ready":
        return {"problems": _unready(question["resources"], question["limit_s"])}
    if question["ask"] == "probe":
        found_active = run_probes(codec.from_plain(list[Probe], question["probes"]), question["node"])
        return {"active": codec.to_plain(found_active)}
    if question["ask"] == "drill":
        return {"found": [_drill(*each) for each in question["resources"]]}
    values: Mapping[str, PropertyValue] = codec.from_plain(dict[str, PropertyValue], question["values"])
    try:
        found = TypeCatalogue().find(question["type"])
        if question["ask"] == "has checker":
            return {"has": has_checker(found, values)}
        if question["ask"] == "check config":
            return {"problems": run_check(found, codec.from_plain(ConfigCheck, question["check"]))}
    except ClusterError as error:
        return {"error": [error.code, error.message]}
    return {"problems": ask_check(found, values)}


def _unready(resources: list[tuple[str, Any]], limit_s: float) -> list[tuple[str, ...]]:
    """For each resource what keeps this node from running it."""
    catalogue = TypeCatalogue()
    slow: dict[str, tuple[str, ...]] = {}
    found = []
    for name, plain in resources:
        if name not in slow:
            began_s = time.monotonic()
            said = _ready(catalogue, name, codec.from_plain(dict[str, PropertyValue], plain), limit_s)
            if time.monotonic() - began_s >= limit_s:
                slow[name] = said
        found.append(slow.get(name) or said)
    return found


def _ready(catalogue: TypeCatalogue, name: str, values: Mapping[str, PropertyValue], limit_s: float) -> tuple[str, ...]:
    try:
        of_type = catalogue.find(name)
    except ClusterError as error:
        return (error.message,)
    if missing_values(of_type.info, values):
        return ()  # It comes online nowhere, whatever this node has.
    return ask_ready(of_type, complete_private(of_type.info, values), round(limit_s * 1000)).problems


def _drill(name: str, plain: Any, runs: bool) -> tuple[tuple[str, ...], str]:
    try:
        of_type = TypeCatalogue().find(name)
    except ClusterError as error:
        return (error.message,), ""
    values = complete_private(of_type.info, codec.from_plain(dict[str, PropertyValue], plain))
    if wrong := () if runs else missing_values(of_type.info, values) or ask_check(of_type, values):
        return wrong, ""
    said = ask_ready(of_type, values)
    return () if runs else said.problems, said.fingerprint


def _make_way() -> None:
    """Where the kernel groups processes by session, the number of the group counts as well."""
    os.nice(PATIENT_NICE)
    with contextlib.suppress(OSError):
        Path("/proc/self/autogroup").write_text(str(PATIENT_NICE))


def main() -> int:
    """Answer until nobody asks any more."""
    give_priority_back()
    if "patient" in sys.argv[1:]:
        _make_way()
    # What a type prints must not be taken for an answer.
    answers = os.fdopen(os.dup(1), "w", encoding="utf-8")
    os.dup2(2, 1)
    # The service may die in the middle of a question, or before the answer.
    with contextlib.suppress(BrokenPipeError), answers:
        while (line := sys.stdin.readline()).endswith("\n"):
            print(json.dumps(answer(json.loads(line))), file=answers, flush=True)
    return 0


if __name__ == "__main__":
    status = main()
    # A thread of a type may hang; nothing is waited for.
    os._exit(status)
