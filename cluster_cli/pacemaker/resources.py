"""Translation of Pacemaker resources.

A clone becomes a parallel group. Its promoted role becomes a Leadership resource, which represents the primary.
"""

from __future__ import annotations

import itertools
from collections.abc import Mapping
from typing import Final
from xml.etree.ElementTree import Element

from clussvc.model.resources.ocf_agents import RUN_UNPROMOTED, unsupported_reason
from clussvc.model.settings import INSTANCES_MAX
from cluster_cli.pacemaker.cib import INFINITY, Cib, is_true, score_of, time_ms
from cluster_cli.pacemaker.plan import ImportedGroup, ImportedResource, ImportPlan, Stonith

Meta = Mapping[str, str]

_SERVICES: Final = frozenset({"systemd", "service", "lsb", "upstart"})
_UNDERSTOOD: Final = frozenset(
    {
        *("migration-threshold", "failure-timeout", "resource-stickiness", "is-managed", "target-role"),
        *("ordered", "collocated", "promotable", "globally-unique", "notify", "interleave"),
        *(f"{what}-{bound}" for what in ("clone", "promoted", "master") for bound in ("max", "node-max")),
    }
)
"""Meta attributes that need no "not translated" message.

They are either translated or irrelevant: everything is created offline, and agents are always notified.
"""
_NO_FENCE: Final = (
    "it could power off a machine that Pacemaker still uses; add it afterwards with 'cluster fence NAME /create'"
)


def translate_resources(cib: Cib, plan: ImportPlan) -> None:
    """Translate all top-level resources, each into its own group; constraints may merge the groups later."""
    defaults = cib.values(cib.root.find("rsc_defaults"), "meta_attributes")
    if unknown := sorted(defaults.keys() - _UNDERSTOOD):
        plan.untranslated.append(f"rsc_defaults: {', '.join(unknown)}")
    translator = _ResourceTranslator(cib, plan)
    for element in cib.resources:
        name = element.get("id", "")
        if element.tag in ("primitive", "group"):
            if resources := translator.resources(element, defaults):
                plan.groups.append(ImportedGroup(name=name, resources=[*resources]))
        elif element.tag in ("clone", "master"):
            translator.clone(element, defaults)
        elif element.tag == "bundle":
            plan.untranslated.append(f"bundle {name}: create a resource of the type Container manually")
        elif element.tag != "template":
            plan.untranslated.append(f"{element.tag} {name}: it has no equivalent here")


class _ResourceTranslator:
    def __init__(self, cib: Cib, plan: ImportPlan) -> None:
        self._cib, self._plan = cib, plan
        self._timeout = cib.values(cib.root.find("op_defaults"), "meta_attributes").get("timeout", "")

    def resources(self, element: Element, inherited: Meta) -> list[ImportedResource]:
        """Translate a primitive or a group to resources."""
        name = element.get("id", "")
        if element.tag == "primitive":
            resources = [*filter(None, [self._primitive(element, inherited)])]
        else:
            meta = self._meta(element, inherited)
            resources = [resource for each in element.iterfind("primitive") for resource in self.resources(each, meta)]
            own = self._cib.values(element, "meta_attributes")
            if not is_true(own.get("collocated"), default=True):
                self._plan.untranslated.append(f"{name}: collocated=false; its resources stay on one node here")
            for before, after in itertools.pairwise(resources) if is_true(own.get("ordered"), default=True) else ():
                after.needs.append(before)
        if resources:
            self._plan.resources_by_id[name] = resources
        return resources

    def clone(self, element: Element, inherited: Meta) -> None:
        """Translate a clone to a parallel group, and add a Leadership if it is promotable."""
        name, meta, plan = element.get("id", ""), self._meta(element, inherited), self._plan
        inner = next((each for each in element if each.tag in ("primitive", "group")), None)
        promoted = element.tag == "master" or is_true(meta.get("promotable"))
        reason = "it is empty" if inner is None else _clone_unsupported_reason(inner, meta, promoted=promoted)
        if reason or inner is None:
            plan.untranslated.append(f"clone {name}: {reason}")
            return
        if not (resources := self.resources(inner, meta)):
            plan.fences |= {name} if inner.get("id") in plan.fences else set()
            return
        most = score_of(meta.get("clone-max", "0")) or 0
        plan.groups.append(
            ImportedGroup(name=name, resources=[*resources], instances=most if 0 < most <= INSTANCES_MAX else 0)
        )
        plan.resources_by_id[name] = resources
        if promoted:
            (replica,) = resources
            primary = ImportedResource(name=f"{replica.name}-leader", type="Leadership", private={"Of": replica.name})
            primary.stickiness = replica.stickiness
            plan.groups.append(ImportedGroup(name=primary.name, resources=[primary]))
            plan.primaries |= {name: primary, replica.name: primary}

    def _meta(self, element: Element, inherited: Meta) -> Meta:
        own, name = self._cib.values(element, "meta_attributes"), element.get("id", "")
        if unknown := sorted(own.keys() - _UNDERSTOOD):
            self._plan.untranslated.append(f"{name}: {', '.join(unknown)}")
        if self._cib.has_rules(element):
            self._plan.untranslated.append(f"{name}: values that have a rule")
        if element.find("utilization/nvpair") is not None:
            self._plan.untranslated.append(f"{name}: its utilization")
        return {**inherited, **own}

    def _primitive(self, element: Element, inherited: Meta) -> ImportedResource | None:
        name, template = element.get("id", ""), self._cib.named(element.get("template"))
        layers = [element] if template is None else [template, element]
        kind, agent, given = layers[0].get("class", ""), layers[0].get("type", ""), dict[str, str]()
        for layer in layers:
            given |= self._cib.values(layer, "instance_attributes")
        if kind == "stonith":
            self._plan.fences.add(name)
            self._plan.stonith[name] = Stonith(name=name, agent=agent, parameters=given)
        if reason := _unsupported_reason(kind, agent, given):
            self._plan.untranslated.append(f"{name} ({kind}:{agent}): {reason}")
            return None
        if kind == "ocf":
            private = {"Agent": f"ocf:{layers[0].get('provider', 'heartbeat')}:{agent}", **given}
            resource = ImportedResource(name=name, type="OCF Agent", private=private)
        else:
            resource = ImportedResource(name=name, type="Generic Service", private={"ServiceName": agent})
        for layer in layers:
            inherited = self._meta(layer, inherited)
        self._translate_operations(layers, resource)
        self._translate_restart_policy(inherited, resource)
        return resource

    def _translate_operations(self, layers: list[Element], resource: ImportedResource) -> None:
        """Translate operation timeouts and monitor intervals."""
        lists = [each for layer in layers for each in self._cib.children(layer, "operations")]
        limits_ms = dict.fromkeys(("start", "stop"), time_ms(self._timeout))
        for operation in (each for one in lists for each in one.iterfind("op")):
            settings = {**self._cib.values(operation, "instance_attributes"), **operation.attrib}
            action = settings.get("name", "")
            if not is_true(settings.get("enabled"), default=True):
                continue
            if settings.get("on-fail", "restart") != "restart":
                self._plan.untranslated.append(f"{resource.name}: on-fail={settings['on-fail']} of {action}")
            if action in ("start", "stop", "promote", "demote") and "timeout" in settings:
                limits_ms[action] = time_ms(settings["timeout"])
            elif (
                action == "monitor"
                and settings.get("role") != "Stopped"
                and (ms := time_ms(settings.get("interval", "")))
            ):
                deep = settings.get("OCF_CHECK_LEVEL", "0") not in ("", "0") and resource.type == "OCF Agent"
                interval = "IsAlivePollInterval" if deep else "LooksAlivePollInterval"
                resource.common[interval] = str(min(ms, int(resource.common.get(interval, ms))))
                if deep:
                    resource.private["CheckLevel"] = settings["OCF_CHECK_LEVEL"]
        if longest_ms := max(limits_ms.values()):
            # The agent gets only nine tenths of PendingTimeout, so scale the timeout up.
            resource.common["PendingTimeout"] = str(-(-longest_ms * 10 // 9))

    def _translate_restart_policy(self, meta: Meta, resource: ImportedResource) -> None:
        """Translate the meta attributes for restarts and stickiness.

        Pacemaker's migration-threshold counts the failure that causes the move. RestartThreshold does not, so it is one
        less.
        """
        failures = score_of(meta.get("migration-threshold", "0")) or 0
        if 0 < failures < INFINITY:
            resource.common["RestartThreshold"] = str(failures - 1)
        if period_ms := time_ms(meta.get("failure-timeout", "")):
            resource.common["RestartPeriod"] = str(period_ms)
        resource.stickiness = max(0, score_of(meta.get("resource-stickiness", "0")) or 0)
        if not is_true(meta.get("is-managed"), default=True):
            self._plan.untranslated.append(f"{resource.name}: it is unmanaged in Pacemaker, but would be managed here")


def _unsupported_reason(kind: str, agent: str, given: Mapping[str, str]) -> str:
    if kind == "ocf":
        return unsupported_reason(agent, given)
    return "" if kind in _SERVICES else _NO_FENCE if kind == "stonith" else "it has no equivalent here"


def _clone_unsupported_reason(inner: Element, meta: Meta, *, promoted: bool) -> str:
    if is_true(meta.get("globally-unique")) or meta.get("clone-node-max", "1") != "1":
        return "a parallel group has at most one instance per node, and all instances are identical"
    if promoted and inner.tag == "group":
        return "a Leadership promotes one resource, not a group"
    if promoted and meta.get("promoted-max", meta.get("master-max", "1")) != "1":
        return "exactly one replica is promoted here"
    if promoted and inner.get("type") in RUN_UNPROMOTED:
        remedy = "; use the template postgresql-ha" if inner.get("type") == "pgsql" else ""
        return f"its instances query Pacemaker for each other's attributes{remedy}"
    return ""
