"""Translation of a resource's operations to timeouts and poll intervals."""

from __future__ import annotations

from typing import Final
from xml.etree.ElementTree import Element

from clussvc.model.user_input.pacemaker_durations import duration_ms
from cluster_cli.importers import OCF_TYPE
from cluster_cli.importers.pacemaker.cib import Cib, flag, role_of
from cluster_cli.importers.pacemaker.plan import ImportedResource, ImportPlan
from cluster_cli.importers.pacemaker.tracking import Values

_TIMEOUTS: Final = {
    each: f"{each.title()}Timeout" for each in ("start", "stop", "monitor", "promote", "demote", "notify")
}
TIMING_PROPERTIES: Final = (*_TIMEOUTS.values(), "MonitorStartDelay")
_AUXILIARY: Final = frozenset(
    {"reload", "reload-agent", "migrate_to", "migrate_from", "meta-data", "validate-all", "methods"}
)
"""Actions that take no part in a start, a stop or a health check. Live migration is reported through allow-migrate."""
_DURATION_MS_MAX: Final = 40 * 86_400_000


def read_duration_ms(plan: ImportPlan, subject: str, values: Values, name: str) -> int:
    """Consume a duration. Return 0 if it is missing, or invalid and therefore reported."""
    text = values.get(name, "0")
    if (found := duration_ms(text)) is None or found > _DURATION_MS_MAX:
        plan.report(subject, f"{name}={text} is not a duration of at most 40 days")
        return 0
    return found


def translate_operations(cib: Cib, plan: ImportPlan, layers: list[Element], resource: ImportedResource) -> None:
    """Translate the operations of a primitive, which override those of its template."""
    defaults = cib.values(cib.root.find("op_defaults"), "meta_attributes")
    operations = _read(cib, layers, defaults)
    configured = {action for action, _ in operations}
    operations += [(action, defaults) for action in ("start", "stop", "monitor") if action not in configured]
    fencing = all(flag(cib.properties, f"{each}-enabled", default=True) for each in ("stonith", "fencing"))
    _translate_on_fail_stop(resource, operations)
    timings_ms: dict[str, int] = {}
    for action, values in operations:
        subject = f"{resource.name}, op {action}"
        timeout_ms, interval_ms, delay_ms = (
            read_duration_ms(plan, subject, values, name) for name in ("timeout", "interval", "start-delay")
        )
        if action in _AUXILIARY and not interval_ms:
            values.get("on-fail")
            continue
        if action not in _TIMEOUTS or (interval_ms and action in _AUXILIARY):
            plan.report(subject, "this action is never run in clussvc")
            continue
        if role_of(values.get("role")) == "stopped":
            plan.report(subject, "role=Stopped: other nodes are probed only before a start and by 'cluster validate'")
            continue
        _check_on_fail(plan, resource, action, values, fencing=fencing)
        timings_ms[_TIMEOUTS[action]] = max(timeout_ms, timings_ms.get(_TIMEOUTS[action], 0))
        if action == "monitor" and interval_ms:
            _translate_monitor(resource, values, interval_ms)
        if action == "monitor" and resource.type == OCF_TYPE:
            timings_ms["MonitorStartDelay"] = max(delay_ms, timings_ms.get("MonitorStartDelay", 0))
        elif delay_ms:
            plan.report(subject, "start-delay: only the monitor of an OCF agent can be delayed in clussvc")
    if not any(name.endswith("PollInterval") for name in resource.common):
        plan.note(resource.name, "there is no recurring monitor, but every resource is monitored in clussvc")
    if resource.type == OCF_TYPE:
        # A start or stop without an operation of its own keeps the agent's advised timeout, if that is longer.
        advised = {_TIMEOUTS[each] for each in ("start", "stop") if each not in configured}
        resource.private |= {name: str(ms) for name, ms in timings_ms.items() if ms and name not in advised}
    if longest_ms := max(timings_ms.get(_TIMEOUTS[each], 0) for each in ("start", "stop", "promote", "demote")):
        # An agent gets only nine tenths of PendingTimeout, so scale the timeout up.
        resource.common["PendingTimeout"] = str(max(10, -(-longest_ms * 10 // 9)))


def _read(cib: Cib, layers: list[Element], defaults: Values) -> list[tuple[str, Values]]:
    """Return each operation that is in effect, with its settings."""
    found = []
    overridden: set[tuple[str, str]] = set()
    for layer in reversed(layers):
        keys = set()
        for element in cib.children(layer, "operations/op"):
            values = Values.of_attributes(element).over(cib.values(element, "meta_attributes"))
            values = values.over(cib.values(element, "instance_attributes")).over(defaults)
            keys.add(key := (values.get("name", ""), role_of(values.get("role"))))
            if key in overridden:
                # Other primitives may use this operation of the template, so its unknown settings stay unconsumed.
                for name in ("timeout", "interval", "start-delay", "on-fail", "enabled", "OCF_CHECK_LEVEL"):
                    values.get(name)
            elif flag(values, "enabled", default=True):
                found.append(("monitor" if key[0] == "status" else key[0], values))
            else:
                cib.dismiss(element)
        overridden = keys
    return found


def _translate_monitor(resource: ImportedResource, values: Values, interval_ms: int) -> None:
    level = values.get("OCF_CHECK_LEVEL", "0")
    deep = level not in ("", "0") and resource.type == OCF_TYPE
    name = "IsAlivePollInterval" if deep else "LooksAlivePollInterval"
    resource.common[name] = str(max(10, min(interval_ms, int(resource.common.get(name, interval_ms)))))
    if deep:
        resource.private["CheckLevel"] = max(
            level, resource.private.get("CheckLevel", ""), key=lambda each: each.zfill(9)
        )


def _translate_on_fail_stop(resource: ImportedResource, operations: list[tuple[str, Values]]) -> None:
    """Turn off restarts if a failed start and every failed monitor leave the resource stopped."""
    policies = (values.get("on-fail", "") for action, values in operations if action in ("start", "monitor"))
    if all(each.casefold() == "stop" for each in policies):
        resource.common["RestartAction"] = "0"


def _check_on_fail(plan: ImportPlan, resource: ImportedResource, action: str, values: Values, *, fencing: bool) -> None:
    name, here = resource.name, "block" if action == "stop" else "restart"
    if action in ("start", "monitor") and "RestartAction" in resource.common:
        return
    wanted = values.get("on-fail", "fence" if action == "stop" and fencing else here).casefold()
    if action == "stop" and wanted == "fence":
        plan.note(
            "stop failures", "clussvc does not fence the node; the group stays there until the service has stopped"
        )
        return
    if wanted == here:
        return
    if action == "stop":
        plan.report(
            name, f"on-fail={wanted} of stop: in clussvc the group stays on the node until the service has stopped"
        )
    else:
        plan.report(name, f"on-fail={wanted} of {action}: a failed resource is restarted in clussvc; see RestartAction")
