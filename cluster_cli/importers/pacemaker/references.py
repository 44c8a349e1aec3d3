"""The resources that a constraint names: directly, by role, or through a tag, a template or a resource set."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.cib import Cib, label, role_of, score_of
from cluster_cli.importers.pacemaker.plan import ImportedResource, ImportPlan, Untranslated


class Reference(NamedTuple):
    """A resource in a constraint, with its role or action."""

    name: str
    how: str


@contextmanager
def reporting(cib: Cib, plan: ImportPlan, constraint: Element) -> Iterator[None]:
    """Report the constraint if the block raises Untranslated."""
    try:
        yield
    except Untranslated as reason:
        plan.report(label(constraint), str(reason))
        cib.dismiss(constraint)


def read_score(text: str) -> int:
    """Parse the score of a constraint. Raises Untranslated."""
    if (score := score_of(text)) is None:
        raise Untranslated("its score is not a number")
    return score


def expand(cib: Cib, name: str, how: str) -> list[Reference]:
    """Return the resources that an id stands for. A tag or a template stands for several."""
    names, element = [name], cib.named(name)
    if element is not None and element.tag == "tag" and element.get("id"):
        names = [each.get("id", "") for each in element.iterfind("obj_ref")]
    elif element is not None and element.tag == "template":
        primitives = (each.attrib for each in cib.resources.iter("primitive"))
        names = [each.get("id", "") for each in primitives if each.get("template") == name]
    return [Reference(each, how) for each in names]


def members(cib: Cib, resource_set: Element, how: str) -> list[Reference]:
    """Return the members of a resource set."""
    return [one for each in resource_set.iterfind("resource_ref") for one in expand(cib, each.get("id", ""), how)]


def subjects(cib: Cib, constraint: Element, role: str) -> list[Reference]:
    """Return the resources of a location or ticket constraint."""
    found = expand(cib, name, role) if (name := constraint.get("rsc")) else []
    for each in cib.children(constraint, "resource_set"):
        found += members(cib, each, each.get("role", role))
    return found


def resolve(plan: ImportPlan, reference: Reference) -> list[ImportedResource]:
    """Return the resources that a reference became. Raises Untranslated."""
    name, how = reference.name, role_of(reference.how)
    if name in plan.fences:
        raise Untranslated(f"{name} is a fence device, which is not a resource in clussvc")
    if name not in plan.resources_by_id:
        raise Untranslated(f"{name} was not translated")
    if how in ("started", "start", "stop"):
        return plan.resources_by_id[name]
    if how not in ("promoted", "promote", "demote"):
        raise Untranslated(f"the role or action {reference.how} has no equivalent in clussvc")
    if name not in plan.primaries:
        raise Untranslated(f"{name} is not promotable")
    return [plan.primaries[name]]
