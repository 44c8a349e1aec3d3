"""What Pacemaker runs: a group stays one, a clone becomes a parallel group, and its promoted role a Leadership."""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from typing import Final
from xml.etree.ElementTree import Element

from clussvc.model.agents import ALSO_ALONE, why_useless
from clussvc.model.settings import INSTANCES_MAX
from cluster_cli.pacemaker.cib import INFINITY, Cib, is_true, score_of, time_ms
from cluster_cli.pacemaker.plan import Home, Part, Plan, Stonith

Meta = Mapping[str, str]

_SERVICES: Final = frozenset({"systemd", "service", "lsb", "upstart"})
_UNDERSTOOD: Final = frozenset(
    {
        *("migration-threshold", "failure-timeout", "resource-stickiness", "is-managed", "target-role"),
        *("ordered", "collocated", "promotable", "globally-unique", "notify", "interleave"),
        *(f"{what}-{bound}" for what in ("clone", "promoted", "master") for bound in ("max", "node-max")),
    }
)
"""Meta attributes that are translated, or of no concern here: everything is made offline, and always notified."""
_NO_FENCE: Final = (
    "it could switch off a machine that Pacemaker still uses; add it afterwards with 'cluster fence NAME /create'"
)


def take_resources(cib: Cib, plan: Plan) -> None:
    """All of them, each in a group of its own so far."""
    defaults = cib.values(cib.root.find("rsc_defaults"), "meta_attributes")
    if unknown := sorted(defaults.keys() - _UNDERSTOOD):
        plan.left_out.append(f"rsc_defaults: {', '.join(unknown)}")
    taking = _Taking(cib, plan)
    for element in cib.resources:
        name = element.get("id", "")
        if element.tag in ("primitive", "group"):
            if parts := taking.parts(element, defaults):
                plan.homes.append(Home(name=name, parts=[*parts]))
        elif element.tag in ("clone", "master"):
            taking.clone(element, defaults)
        elif element.tag == "bundle":
            plan.left_out.append(f"bundle {name}: make a resource of the type Container by hand")
        elif element.tag != "template":
            plan.left_out.append(f"{element.tag} {name}: there is nothing like it here")


class _Taking:
    def __init__(self, cib: Cib, plan: Plan) -> None:
        self._cib, self._plan = cib, plan
        self._timeout = cib.values(cib.root.find("op_defaults"), "meta_attributes").get("timeout", "")

    def parts(self, element: Element, above: Meta) -> list[Part]:
        """Of a primitive or a group."""
        name = element.get("id", "")
        if element.tag == "primitive":
            parts = [*filter(None, [self._part(element, above)])]
        else:
            meta = self._meta(element, above)
            parts = [part for each in element.iterfind("primitive") for part in self.parts(each, meta)]
            own = self._cib.values(element, "meta_attributes")
            if not is_true(own.get("collocated"), default=True):
                self._plan.left_out.append(f"{name}: collocated=false; its resources stay on one node here")
            for before, after in itertools.pairwise(parts) if is_true(own.get("ordered"), default=True) else ():
                after.needs.append(before)
        if parts:
            self._plan.spans[name] = parts
        return parts

    def clone(self, element: Element, above: Meta) -> None:
        """Copies, and who leads them."""
        name, meta, plan = element.get("id", ""), self._meta(element, above), self._plan
        inner = next((each for each in element if each.tag in ("primitive", "group")), None)
        promoted = element.tag == "master" or is_true(meta.get("promotable"))
        why = "it is empty" if inner is None else _why_no_copies(inner, meta, promoted=promoted)
        if why or inner is None:
            plan.left_out.append(f"clone {name}: {why}")
            return
        if not (parts := self.parts(inner, meta)):
            plan.fences |= {name} if inner.get("id") in plan.fences else set()
            return
        most = score_of(meta.get("clone-max", "0")) or 0
        plan.homes.append(Home(name=name, parts=[*parts], instances=most if 0 < most <= INSTANCES_MAX else 0))
        plan.spans[name] = parts
        if promoted:
            (copy,) = parts
            leader = Part(name=f"{copy.name}-leader", type="Leadership", private={"Of": copy.name})
            leader.stickiness = copy.stickiness
            plan.homes.append(Home(name=leader.name, parts=[leader]))
            plan.leaders |= {name: leader, copy.name: leader}

    def _meta(self, element: Element, above: Meta) -> Meta:
        own, name = self._cib.values(element, "meta_attributes"), element.get("id", "")
        if unknown := sorted(own.keys() - _UNDERSTOOD):
            self._plan.left_out.append(f"{name}: {', '.join(unknown)}")
        if self._cib.has_rules(element):
            self._plan.left_out.append(f"{name}: values that have a rule")
        if element.find("utilization/nvpair") is not None:
            self._plan.left_out.append(f"{name}: its utilization")
        return {**above, **own}

    def _part(self, element: Element, above: Meta) -> Part | None:
        name, template = element.get("id", ""), self._cib.named(element.get("template"))
        layers = [element] if template is None else [template, element]
        kind, agent, given = layers[0].get("class", ""), layers[0].get("type", ""), dict[str, str]()
        for layer in layers:
            given |= self._cib.values(layer, "instance_attributes")
        if kind == "stonith":
            self._plan.fences.add(name)
            self._plan.stonith[name] = Stonith(name=name, agent=agent, parameters=given)
        if why := _why_no_part(kind, agent, given):
            self._plan.left_out.append(f"{name} ({kind}:{agent}): {why}")
            return None
        if kind == "ocf":
            private = {"Agent": f"ocf:{layers[0].get('provider', 'heartbeat')}:{agent}", **given}
            part = Part(name=name, type="OCF Agent", private=private)
        else:
            part = Part(name=name, type="Generic Service", private={"ServiceName": agent})
        for layer in layers:
            above = self._meta(layer, above)
        self._operate(layers, part)
        self._restart(above, part)
        return part

    def _operate(self, layers: list[Element], part: Part) -> None:
        """How long it may take, and how often it is looked at."""
        lists = [each for layer in layers for each in self._cib.children(layer, "operations")]
        limits_ms = dict.fromkeys(("start", "stop"), time_ms(self._timeout))
        for operation in (each for one in lists for each in one.iterfind("op")):
            said = {**self._cib.values(operation, "instance_attributes"), **operation.attrib}
            action = said.get("name", "")
            if not is_true(said.get("enabled"), default=True):
                continue
            if said.get("on-fail", "restart") != "restart":
                self._plan.left_out.append(f"{part.name}: on-fail={said['on-fail']} of {action}")
            if action in ("start", "stop", "promote", "demote") and "timeout" in said:
                limits_ms[action] = time_ms(said["timeout"])
            elif action == "monitor" and said.get("role") != "Stopped" and (ms := time_ms(said.get("interval", ""))):
                deep = said.get("OCF_CHECK_LEVEL", "0") not in ("", "0") and part.type == "OCF Agent"
                interval = "IsAlivePollInterval" if deep else "LooksAlivePollInterval"
                part.common[interval] = str(min(ms, int(part.common.get(interval, ms))))
                if deep:
                    part.private["CheckLevel"] = said["OCF_CHECK_LEVEL"]
        if longest_ms := max(limits_ms.values()):
            # The agent gets nine tenths of it.
            part.common["PendingTimeout"] = str(-(-longest_ms * 10 // 9))

    def _restart(self, meta: Meta, part: Part) -> None:
        """There the failure is counted that moves it, here the restarts before that one."""
        failures = score_of(meta.get("migration-threshold", "0")) or 0
        if 0 < failures < INFINITY:
            part.common["RestartThreshold"] = str(failures - 1)
        if period_ms := time_ms(meta.get("failure-timeout", "")):
            part.common["RestartPeriod"] = str(period_ms)
        part.stickiness = max(0, score_of(meta.get("resource-stickiness", "0")) or 0)
        if not is_true(meta.get("is-managed"), default=True):
            self._plan.left_out.append(f"{part.name}: it is not managed there, and would be here")


def _why_no_part(kind: str, agent: str, given: Mapping[str, str]) -> str:
    if kind == "ocf":
        return why_useless(agent, given)
    return "" if kind in _SERVICES else _NO_FENCE if kind == "stonith" else "there is nothing like it here"


def _why_no_copies(inner: Element, meta: Meta, *, promoted: bool) -> str:
    if is_true(meta.get("globally-unique")) or meta.get("clone-node-max", "1") != "1":
        return "a parallel group has one instance on a node, and all are alike"
    if promoted and inner.tag == "group":
        return "a Leadership promotes one resource, not a group"
    if promoted and meta.get("promoted-max", meta.get("master-max", "1")) != "1":
        return "exactly one copy leads here"
    if promoted and inner.get("type") in ALSO_ALONE:
        way = "; take the template postgresql-copies" if inner.get("type") == "pgsql" else ""
        return f"its copies ask Pacemaker for the attributes of each other{way}"
    return ""
