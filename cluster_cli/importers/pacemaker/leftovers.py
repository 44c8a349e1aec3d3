"""Reporting of every element, attribute and name/value pair that the translation has not consumed."""

from __future__ import annotations

from typing import Final
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.cib import Cib, label
from cluster_cli.importers.pacemaker.irrelevant import find_irrelevant
from cluster_cli.importers.pacemaker.plan import ImportPlan, masked
from cluster_cli.importers.pacemaker.tracking import tracked

_SETS: Final = frozenset({"cluster_property_set", "meta_attributes", "instance_attributes", "utilization"})
_CONTAINERS: Final = frozenset(
    {
        *("cib", "configuration", "crm_config", "nodes", "resources", "constraints", "rsc_defaults", "op_defaults"),
        *("tags", "alerts", "acls", "fencing-topology", "operations"),
    }
)
"""Elements that mean nothing by themselves."""
_RESOURCES: Final = frozenset({"primitive", "template", "group", "clone", "master", "rsc_defaults"})
_NO_EQUIVALENT: Final = "it has no equivalent in clussvc"
_UNMANAGED: Final = "the resource is managed in clussvc; see 'cluster maintenance on --resource NAME'"
_ROLES: Final = "roles are assigned with certificates: cluster certificate create NAME --role ROLE"
_REMEDIES: Final = {
    "alert": "see 'cluster notification set --help'",
    **dict.fromkeys(("acl_role", "acl_target", "acl_group", "enable-acl"), _ROLES),
    "bundle": "create a resource of the type Container manually",
    "allow-migrate": "an OCF agent is stopped and started to move it; the type Virtual Machine migrates live",
    "is-managed": _UNMANAGED,
    "maintenance": _UNMANAGED,
    "collocated": "the resources of a group stay on one node in clussvc; split the group",
    "critical": "set RestartAction=1 if the resource's failure must not move its group",
    "influence": "set RestartAction=1 if the resource's failure must not move its group",
    "remote-node": "there are no guest nodes in clussvc",
    "node-health-strategy": "use a Health Check resource or NodeConditions",
    "shutdown-lock": "see the group property FailoverDelay",
}


def report_leftovers(cib: Cib, plan: ImportPlan) -> None:
    """Report or note what is left of the document."""
    if cib.root.tag == "resources":
        plan.report("constraints", "the file has only the resources section; run 'cibadmin --query' without --scope")
    _inspect(cib.document, cib.document.tag, "", plan)


def _inspect(element: Element, subject: str, scope: str, plan: ImportPlan) -> None:
    """``subject`` names the element in messages, and ``scope`` is the kind of the name/value pairs in it."""
    for name, value in element.attrib.items():
        if name in tracked(element).consumed or find_irrelevant("*", name):
            continue
        if element.tag == "nvpair" and name == "value":
            _setting(subject, scope, element.attrib.get("name", ""), value, plan)
        elif (element.tag, name) != ("nvpair", "name"):
            _setting(subject, element.tag, name, value, plan)
    for child in element:
        if tracked(child).dismissed:
            continue
        is_named = element.tag in _CONTAINERS - {"operations", "rsc_defaults", "op_defaults", "crm_config"}
        inner = label(child) if is_named or child.tag in _RESOURCES else subject
        if child.tag in _SETS and child.find("rule") is not None:
            names = ", ".join(each.attrib.get("name", "") for each in child.iterfind("nvpair"))
            plan.report(subject, f"values that have a rule are left out ({names}); set them without a condition")
        elif child.tag in _SETS:
            _inspect(child, subject, _scope(element.tag, child.tag), plan)
        elif tracked(child).visited or child.tag in (*_CONTAINERS, "nvpair"):
            _inspect(child, f"{subject}, op {child.attrib.get('name')}" if child.tag == "op" else inner, scope, plan)
        elif not find_irrelevant(element.tag, f"<{child.tag}>"):
            plan.report(inner if is_named else f"{subject}, {label(child)}", _REMEDIES.get(child.tag, _NO_EQUIVALENT))


def _scope(owner: str, kind: str) -> str:
    if owner in ("op", "op_defaults"):
        return "op"
    if owner in _RESOURCES:
        return {"meta_attributes": "meta", "instance_attributes": "parameter"}.get(kind, "")
    return "property" if owner == "crm_config" else ""


def _setting(subject: str, scope: str, name: str, value: str, plan: ImportPlan) -> None:
    subject = "cluster property" if scope == "property" else subject.removeprefix("primitive ")
    shown = f"{name}={masked({name: value})[name]}"
    if (entry := find_irrelevant(scope, name, value)) is None:
        plan.report(subject, f"{shown}: {_REMEDIES.get(name, _NO_EQUIVALENT)}")
    elif entry.noted:
        plan.note(subject, f"{shown}: {entry.reason}")
