"""Inspector process, which queries third-party resource types and scripts.

``python -m clussvc.service.type_inspector_main`` reads one JSON request per line from standard input and writes one
JSON reply per line to standard output. The imported code may do anything, so it runs apart from the service and the
monitors.
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
import sys
from collections.abc import Hashable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from clussvc.model.errors import ClusterError
from clussvc.model.facts.texts import facts_of
from clussvc.model.messages import encodable
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.programs.system_users import SystemUser, parse_user
from clussvc.model.resources.config_check import ABSENT_PATHS, SYSTEM_USERS
from clussvc.model.resources.probes import ResourceProbe
from clussvc.model.resources.resource_type import complete_private, missing_values
from clussvc.plugin.sdk.catalogue import (
    BrokenType,
    TypeCatalogue,
    package_points,
)
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.sdk.validation import (
    CLAIMS_TIMEOUT_MS,
    Readiness,
    call_check,
    call_claims,
    call_ready,
    call_suspension_obstacle,
    code_of,
    suspension_summary,
    timeouts_among,
)
from clussvc.plugin.types.base import is_built_in
from clussvc.plugin.types.config_check import ConfigCheck, has_checker, run_check
from clussvc.plugin.types.needs import account_problems, examining
from clussvc.resources.catalogue import installed_types
from clussvc.service.resource_types.probing import run_probes
from clussvc.system import masking
from clussvc.system.helper_thread import shared_helper
from clussvc.system.process.priority import reset_priority

BACKGROUND_NICE: Final = 5
"""Nice value of a background inspector, which gives it a third of a normal CPU share. With less, a busy machine replies
too late, and a late reply means "not ready".
"""


def _from_json[T](cls: type[T], value: object) -> T:
    """Do what ``codec.from_plain`` does. Importing the codec loads all updates, which would double the start-up
    time.
    """
    return msgspec.convert(value, cls, strict=True, str_keys=True)


def _to_json(value: object) -> Any:
    return msgspec.to_builtins(value, str_keys=True, enc_hook=encodable)


def answer(question: dict[str, Any]) -> dict[str, Any]:
    """Answer one request from the service."""
    masking.protect_request(question)
    if question["ask"] == "package type":
        return _package_type(question["type"])
    if question["ask"] == "hook":
        return {"answers": _hook_answers(question)}
    if question["ask"] == "guards":
        return _guard_starts(question)
    if question["ask"] == "ready":
        return {"problems": _unready(question["resources"], question["limit_s"])}
    if question["ask"] == "probe":
        found_active = run_probes(_from_json(list[ResourceProbe], question["probes"]), question["node"])
        return {"active": _to_json(found_active)}
    if question["ask"] == "claims":
        return {"found": _claims(question["resources"])}
    if question["ask"] == "drill":
        return _drill(question["resources"], all_paths=bool(question.get("all_paths")))
    if question["ask"] == "obstacles":
        return {"found": [_suspension_obstacle(*each) for each in question["resources"]]}
    return _answer_about_type(question)


def _package_type(name: str) -> dict[str, Any]:
    try:
        described = installed_types().package_type(package_points()[name])
    except BrokenType as error:
        return {"fault": _to_json(error.fault)}
    return {"type": _to_json(described)}


def _hook_answers(question: dict[str, Any]) -> list[Any]:
    # Most requests do without the configuration model, which would double the start-up time.
    from clussvc.model.config import Config
    from clussvc.plugin.sdk.hook_runner import run_hook
    from clussvc.state.hooks.calls import Answer, HookCall
    from clussvc.system import codec

    call = codec.from_plain(HookCall, question["call"])
    try:
        answers = run_hook(installed_types().find(call.type), codec.from_plain(Config, question["config"]), call)
    except ClusterError as error:
        answers = [Answer(error=error.message)] * len(call.resources)
    plain = []
    for result in answers:
        try:
            # Dataclasses accept fields of any class. Decoding checks them.
            checked = msgspec.json.decode(msgspec.json.encode(result, enc_hook=encodable), type=Answer)
        except (TypeError, ValueError, msgspec.MsgspecError) as error:
            checked = Answer(error=f"{call.hook} returned something unusable: {error}")
        plain.append(_to_json(checked))
    return plain


def _guard_starts(question: dict[str, Any]) -> dict[str, Any]:
    lists = [_from_json(list[dict[str, PropertyValue]], question[key]) for key in ("started", "stopped")]
    try:
        of_type = installed_types().find(question["type"])
        started, stopped = ([complete_private(of_type.info, values) for values in resources] for resources in lists)
        of_type.guard_starts(Path(question["node"]), started, stopped)
    except Exception as error:  # noqa: BLE001 -- whatever it raises is its answer
        return {"error": ["type-broken", f"guard_starts failed: {describe_error(error)}"]}
    return {}


def _answer_about_type(question: dict[str, Any]) -> dict[str, Any]:
    values: Mapping[str, PropertyValue] = _from_json(dict[str, PropertyValue], question["values"])
    try:
        found = installed_types().find(question["type"])
        if question["ask"] == "suspension":
            return {"summary": suspension_summary(found)}
        if question["ask"] == "has checker":
            return {"has": has_checker(found, values)}
        if question["ask"] == "check config":
            return {"problems": run_check(found, _from_json(ConfigCheck, question["check"]))}
    except ClusterError as error:
        return {"error": [error.code, error.message], "retryable": error.retryable}
    return {"problems": call_check(found, values)}


def _unready(resources: list[tuple[str, Any]], limit_s: float) -> list[tuple[str, ...]]:
    """Return, for each resource, why this node cannot run it. Code that times out is not called again."""
    catalogue = installed_types()
    hung: dict[tuple[str, str], tuple[str, ...]] = {}
    found = []
    for name, plain in resources:
        code = code_of(name, plain)
        users = _pop_users(plain)
        with examining(plain.pop(ABSENT_PATHS, None), users):
            problems = hung.get(code) or _ready(catalogue, name, _from_json(dict[str, PropertyValue], plain), limit_s)
        hung[code] = timeouts_among(problems, round(limit_s * 1000))
        found.append((*account_problems(users), *problems))
    return found


def _pop_users(plain: dict[str, Any]) -> list[SystemUser]:
    return [parse_user(text) for text in plain.pop(SYSTEM_USERS, ())]


def _ready(catalogue: TypeCatalogue, name: str, values: Mapping[str, PropertyValue], limit_s: float) -> tuple[str, ...]:
    try:
        of_type = catalogue.find(name)
    except ClusterError as error:
        return (error.message,)
    if missing_values(of_type.info, values):
        return ()  # Required values are missing on every node, so this is not a readiness problem.
    return call_ready(of_type, complete_private(of_type.info, values), round(limit_s * 1000)).problems


def _claims(resources: list[tuple[str, Any]]) -> list[tuple[str, ...]]:
    """Return the claims of each resource. Code that times out is not called again."""
    catalogue = installed_types()
    hung: dict[tuple[str, str], tuple[str, ...]] = {}
    found = []
    for name, plain in resources:
        code = code_of(name, plain)
        try:
            claims = hung.get(code) or call_claims(catalogue.find(name), _from_json(dict[str, PropertyValue], plain))
        except ClusterError:
            claims = ()  # Validation reports a type that is missing.
        hung[code] = timeouts_among(claims, CLAIMS_TIMEOUT_MS)
        found.append(claims)
    return found


def _drill(resources: list[tuple[str, Any, bool]], *, all_paths: bool) -> dict[str, Any]:
    """Return the problems and the fingerprint of each resource, and the paths of each that were not examined."""
    known: dict[Hashable, dict[Hashable, Readiness]] = {}
    found, skipped = [], []
    for name, plain, runs in resources:
        absent = plain.pop(ABSENT_PATHS, None)
        users = _pop_users(plain)
        with examining(() if all_paths else absent, users) as unexamined:
            problems, fingerprint = _validate(known.setdefault(repr((absent, users)), {}), name, plain, runs)
        found.append(((*account_problems(users), *problems), fingerprint))
        skipped.append(sorted(set(unexamined)))
    return {"found": found, "unexamined": skipped}


def _validate(known: dict[Hashable, Readiness], name: str, plain: Any, runs: bool) -> tuple[tuple[str, ...], str]:
    try:
        of_type = installed_types().find(name)
    except ClusterError as error:
        return (error.message,), ""
    values = complete_private(of_type.info, _from_json(dict[str, PropertyValue], plain))
    ignored = vars(of_type).get("ready_ignores", ())
    inputs = name, frozenset(item for item in values.items() if item[0] not in ignored)
    # The check of a built-in type has no need of a thread for its timeout.
    check = of_type.check if ignored and is_built_in(of_type) else functools.partial(call_check, of_type)
    if wrong := () if runs else missing_values(of_type.info, values) or tuple(check(values)):
        return wrong, ""
    result = known[inputs] = known.get(inputs) or call_ready(of_type, values)
    return () if runs else result.problems, result.fingerprint


def _suspension_obstacle(name: str, plain: Any) -> str:
    try:
        of_type = installed_types().find(name)
    except ClusterError:
        return ""  # Validation reports that as a failure already.
    return call_suspension_obstacle(of_type, _from_json(dict[str, PropertyValue], plain))


def _lower_priority() -> None:
    """Lower the priority of this process, and of its session where the kernel schedules by session."""
    os.nice(BACKGROUND_NICE)
    with contextlib.suppress(OSError):
        Path("/proc/self/autogroup").write_text(str(BACKGROUND_NICE))


def main() -> int:
    """Answer requests until standard input is closed."""
    reset_priority()
    if "patient" in sys.argv[1:]:
        _lower_priority()
    # Output printed by a type must not be mistaken for a reply.
    answers = os.fdopen(os.dup(1), "w", encoding="utf-8", errors="replace")  # The service cannot store surrogates.
    os.dup2(2, 1)
    # Nor may a type read the requests.
    questions = os.fdopen(os.dup(0), encoding="utf-8")
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    # The service may die in the middle of a request, or before the reply.
    with contextlib.suppress(BrokenPipeError), answers:
        while (line := questions.readline()).endswith("\n"):
            with shared_helper():
                reply = answer(json.loads(line))
            print(json.dumps({**reply, "facts": facts_of(reply)}, ensure_ascii=False), file=answers, flush=True)
    return 0


if __name__ == "__main__":
    status = main()
    # Exit without waiting, since a thread of a type may hang.
    os._exit(status)
