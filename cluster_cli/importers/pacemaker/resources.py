"""Translation of Pacemaker resources and their meta attributes.

A clone becomes a parallel group. Its promoted role becomes a Leadership resource, which represents the primary.
"""

from __future__ import annotations

import itertools
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from clussvc.model.properties.constants import INSTANCES_MAX
from clussvc.model.resources.ocf_agents import INSTANCE, RUN_UNPROMOTED, agent_type, unsupported_reason
from cluster_cli.importers import OCF_TYPE
from cluster_cli.importers.pacemaker.capacity import read_utilization
from cluster_cli.importers.pacemaker.cib import INFINITY, Cib, flag, label, role_of, score_of
from cluster_cli.importers.pacemaker.irrelevant import find_irrelevant
from cluster_cli.importers.pacemaker.operations import TIMING_PROPERTIES, read_duration_ms, translate_operations
from cluster_cli.importers.pacemaker.outside_values import without_outside_values
from cluster_cli.importers.pacemaker.plan import ImportedGroup, ImportedResource, ImportPlan, Stonith, Untranslated
from cluster_cli.importers.pacemaker.tracking import Values

_SERVICES: Final = frozenset({"systemd", "service", "lsb", "upstart"})
_RESERVED: Final = frozenset(
    map(str.casefold, ("Agent", "CheckLevel", "MetaAttributes", "AdoptRunning", INSTANCE, *TIMING_PROPERTIES))
)
"""The properties of the type OCF Agent, which an agent's parameter must not overwrite."""


class _Settings(NamedTuple):
    """What a resource inherits from its template, its group, its clone and the defaults."""

    meta: Values
    parameters: Values
    utilization: Values


def translate_resources(cib: Cib, plan: ImportPlan) -> None:
    """Translate all top-level resources, each into its own group; constraints may merge the groups later."""
    defaults = cib.root.find("rsc_defaults")
    inherited = _Settings(cib.values(defaults, "meta_attributes"), Values(), Values())
    translator = _ResourceTranslator(cib, plan)
    for element in cib.resources:
        if element.tag in ("clone", "master"):
            translator.translate(element, inherited)
        elif element.tag in ("primitive", "group") and (resources := translator.translate(element, inherited)):
            plan.add(ImportedGroup(name=element.get("id", ""), resources=[*resources]))
    if flag(cib.properties, "stop-all-resources"):
        plan.note("cluster property", "stop-all-resources=true: every resource is created with Enabled=0")
        for resource in plan.resources:
            resource.disable()
    if unlimited := [each for each in plan.resources if not each.replica and "RestartThreshold" not in each.common]:
        subject = unlimited[0].name if len(unlimited) == 1 else f"{len(unlimited)} resources"
        plan.note(subject, "Pacemaker restarts without a limit; clussvc fails the group over after 3 restarts")
    _compare_resources(plan)
    for section in () if plan.resources else (defaults, cib.root.find("op_defaults")):
        if section is not None:
            cib.dismiss(section)


def _compare_resources(plan: ImportPlan) -> None:
    """Note fail counts that expire only in clussvc, and report agents that cannot replicate as configured."""
    expiring = [each for each in plan.resources if each.common.get("RestartThreshold") not in (None, 0, "0")]
    if names := [each.name for each in expiring if "RestartPeriod" not in each.common]:
        subject = names[0] if len(names) == 1 else f"{len(names)} resources"
        plan.note(
            subject, "without failure-timeout, failures count for ever; in clussvc, for 15 minutes (RestartPeriod)"
        )
    for resource in plan.resources:
        if agent_type(resource.private) == "pgsqlms" and "promotable=true" not in resource.meta:
            plan.report(resource.name, "the agent pgsqlms works only in a promotable clone; add the clone to the file")


class _ResourceTranslator:
    def __init__(self, cib: Cib, plan: ImportPlan) -> None:
        self._cib, self._plan = cib, plan
        self._unpromoted: set[ImportedResource] = set()

    def translate(self, element: Element, inherited: _Settings) -> list[ImportedResource]:
        """Translate a primitive, a group or a clone, or report it."""
        name, plan = element.get("id", ""), self._plan
        step = {"primitive": self._primitive, "group": self._group}.get(element.tag, self._clone)
        try:
            resources = step(element, inherited)
        except Untranslated as reason:
            plan.report(label(element), str(reason))
            self._cib.dismiss(element)
            return []
        if resources:
            plan.resources_by_id[name] = resources
        elif (inner := [*element.iter("primitive")]) and all(each.get("id") in plan.stonith for each in inner):
            plan.fences.add(name)
            self._dismiss_scheduling(element)
        else:
            self._cib.dismiss(element)
        return resources

    def _dismiss_scheduling(self, element: Element) -> None:
        """Consume the settings with which Pacemaker runs a fence device as a resource. Here it is not one."""
        for each in element:
            if each.tag in ("operations", "meta_attributes", "utilization"):
                self._cib.dismiss(each)

    def _settings(self, element: Element, inherited: _Settings) -> _Settings:
        own = (self._cib.values(element, tag) for tag in ("meta_attributes", "instance_attributes", "utilization"))
        return _Settings(*(values.over(outer) for values, outer in zip(own, inherited, strict=True)))

    def _number(self, subject: str, meta: Values, *names: str, default: int = 0) -> int:
        """Consume a number that may have several names."""
        texts = [meta[name] for name in names if name in meta]
        number = score_of(texts[0]) if texts else default
        if number is None:
            self._plan.report(subject, f"{names[0]} is not a number")
        return default if number is None else number

    def _group(self, element: Element, inherited: _Settings) -> list[ImportedResource]:
        settings = self._settings(element, inherited)
        resources: list[ImportedResource] = []
        missing = ""
        for member in element.iterfind("primitive"):
            found = self.translate(member, settings)
            if found and missing:
                found[0].disable()
                self._plan.report(found[0].name, f"it is disabled, because {missing} was not translated")
            elif not found and member.get("id") not in self._plan.fences:
                missing = member.get("id", "")
            resources += found
        ordered = flag(settings.meta, "ordered", default=True)
        for before, after in itertools.pairwise(resources):
            after.previous = before
            after.needs += [before] if ordered else []
        return resources

    def _clone(self, element: Element, inherited: _Settings) -> list[ImportedResource]:
        name, plan, settings = element.get("id", ""), self._plan, self._settings(element, inherited)
        meta, inner = settings.meta, next((each for each in element if each.tag in ("primitive", "group")), None)
        if inner is None:
            raise Untranslated("it is empty")
        if all(self._layers(each)[0].get("class") == "stonith" for each in inner.iter("primitive")):
            return self.translate(inner, settings)
        if flag(meta, "globally-unique") or self._number(name, meta, "clone-node-max", default=1) != 1:
            raise Untranslated("a parallel group has at most one instance per node, and all instances are identical")
        most = self._number(name, meta, "clone-max", default=INFINITY)
        promoted = self._number(name, meta, "promoted-max", "master-max", default=1)
        if not self._number(name, meta, "promoted-node-max", "master-node-max", default=1):
            promoted = 0
        if promotable := flag(meta, "promotable") or element.tag == "master":
            self._check_promotable(inner, promoted, min(most, len(plan.nodes) or INFINITY))
        if not (resources := self.translate(inner, settings)):
            return []
        instances = most if 0 < most <= INSTANCES_MAX else 0
        plan.add(
            ImportedGroup(name=name, resources=[*resources], instances=instances, interleave=flag(meta, "interleave"))
        )
        if flag(meta, "ordered") and most > 1:
            plan.report(label(element), "ordered=true: the instances of a parallel group start at the same time")
        if self._number(name, meta, "clone-min") > 1:
            plan.report(label(element), "clone-min: one online instance satisfies a dependency in clussvc")
        notify = flag(meta, "notify")
        for resource in resources:
            if resource.type == OCF_TYPE and (notify or promotable):
                resource.meta.append(f"notify={str(notify).lower()}")
            if most <= 0:
                resource.disable()
        if promotable:
            plan.primaries |= dict.fromkeys((name, resources[0].name), self._primary(resources[0], promoted))
        return resources

    def _check_promotable(self, inner: Element, promoted: int, instances: int) -> None:
        if inner.tag == "group":
            raise Untranslated("a Leadership promotes one resource, not a group")
        if 1 < promoted < instances:
            raise Untranslated("either exactly one replica is promoted in clussvc, or all of them")
        definition = self._layers(inner)[0]
        if definition.get("class") != "ocf":
            raise Untranslated("only an OCF agent can be promoted")
        if (agent := definition.get("type")) in RUN_UNPROMOTED:
            remedy = "; use the template postgresql-ha" if agent == "pgsql" else ""
            raise Untranslated(f"the agent {agent} is never promoted in clussvc{remedy}")

    def _primary(self, replica: ImportedResource, promoted: int) -> ImportedResource:
        """Return the resource that represents the promoted role."""
        replica.meta.append("promotable=true")
        if "RestartAction" in replica.common:
            self._plan.report(replica.name, "on-fail=stop: it is not restarted after a failed promotion either")
        if promoted > 1:
            replica.meta.append(f"promoted-max={promoted}")
            if replica in self._unpromoted:
                replica.disable()
                self._plan.report(replica.name, "target-role=Unpromoted: it is disabled, or it would promote itself")
            return replica
        primary = ImportedResource(name=f"{replica.name}-leader", type="Leadership", private={"Of": replica.name})
        # Stickiness keeps an instance on its node, but does not keep it promoted.
        primary.replica, primary.priority = replica, replica.priority
        if promoted < 1 or replica in self._unpromoted:
            primary.disable()
        self._plan.add(ImportedGroup(name=primary.name, resources=[primary]))
        return primary

    def _layers(self, element: Element) -> list[Element]:
        """Return a primitive, preceded by its template if it has one."""
        if (name := element.get("template")) is None:
            return [element]
        if (template := self._cib.named(name)) is None:
            raise Untranslated(f"its template {name} is not in the file")
        return [template, element]

    def _primitive(self, element: Element, settings: _Settings) -> list[ImportedResource]:
        name, layers = element.get("id", ""), self._layers(element)
        kind, agent, provider = (layers[0].get(each, "") for each in ("class", "type", "provider"))
        for layer in layers:
            settings = self._settings(layer, settings)
        given = settings.parameters
        if kind == "stonith":
            self._plan.stonith[name] = Stonith(name=name, agent=agent, parameters=dict(given), meta=settings.meta)
            self._dismiss_scheduling(layers[0])
            return []
        if kind == "ocf":
            if reason := unsupported_reason(agent, given):
                raise Untranslated(f"the agent {agent} is not supported: {reason}")
            passed = [
                each for each in given if each.casefold() not in _RESERVED and not find_irrelevant("parameter", each)
            ]
            private = {"Agent": f"ocf:{provider or 'heartbeat'}:{agent}"} | {each: given[each] for each in passed}
            known = without_outside_values(self._plan, name, "resource", name, private)
            resource = ImportedResource(name=name, type=OCF_TYPE, private=known)
            if known != private:
                resource.disable()
        elif kind in _SERVICES:
            resource = ImportedResource(name=name, type="Generic Service", private={"ServiceName": agent})
            if kind != "systemd":
                self._plan.note(name, "the service runs through systemd in clussvc, which must have a unit for it")
        else:
            raise Untranslated(f"the class {kind} has no equivalent in clussvc")
        resource.uses = read_utilization(self._cib, self._plan, name, settings.utilization)
        translate_operations(self._cib, self._plan, layers, resource)
        self._translate_meta(settings.meta, resource)
        return [resource]

    def _translate_meta(self, meta: Values, resource: ImportedResource) -> None:
        name = resource.name
        # migration-threshold counts the failure that causes the move. RestartThreshold does not.
        if 0 < (failures := self._number(name, meta, "migration-threshold")) < INFINITY:
            resource.common["RestartThreshold"] = str(failures - 1)
        if period_ms := read_duration_ms(self._plan, name, meta, "failure-timeout"):
            resource.common["RestartPeriod"] = str(period_ms)
            if "RestartAction" in resource.common:
                resource.common["RetryPeriodOnFailure"] = str(period_ms)
        resource.priority = self._number(name, meta, "priority")
        resource.stickiness = self._number(name, meta, "resource-stickiness")
        if resource.stickiness < 0:
            self._plan.report(name, "a negative resource-stickiness has no equivalent in clussvc")
        role = role_of(meta.get("target-role"))
        if role == "unpromoted":
            self._unpromoted.add(resource)
        elif role not in ("started", "promoted", "default"):
            resource.disable()
            if role != "stopped":
                self._plan.report(name, f"it is disabled, because its target-role {role} is unknown")
