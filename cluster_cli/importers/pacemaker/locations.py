"""Translation of location constraints to the scores, bans and node conditions of resources."""

from __future__ import annotations

import functools
import re
from xml.etree.ElementTree import Element

from cluster_cli.importers.pacemaker.cib import INFINITY, Cib, add_scores, flag, is_true, label, role_of
from cluster_cli.importers.pacemaker.plan import ImportedGroup, ImportedResource, ImportPlan, Untranslated
from cluster_cli.importers.pacemaker.references import Reference, read_score, reporting, resolve, subjects
from cluster_cli.importers.pacemaker.rules import Rule, conditions_for_ban, read_rule


def translate_locations(cib: Cib, plan: ImportPlan) -> None:
    """Translate all location constraints, while each group is still one top-level resource of Pacemaker."""
    locations = _Locations(cib, plan)
    for constraint in cib.children(cib.root, "constraints/rsc_location"):
        with reporting(cib, plan, constraint):
            locations.translate(constraint)
    opt_in = not flag(cib.properties, "symmetric-cluster", default=True)
    if (opt_in or locations.exclusive) and not plan.nodes:
        plan.report("nodes", "resources are limited to certain nodes, but the file does not list the others")
    for group in plan.groups:
        first = group.resources[0]
        if opt_in and not first.replica:
            for resource in group.resources:
                resource.banned |= plan.nodes.keys() - resource.scores.keys()
        if group in locations.exclusive:
            first.banned |= plan.nodes.keys() - locations.exclusive[group]
        _ban_negative(plan, group)


def _ban_negative(plan: ImportPlan, group: ImportedGroup) -> None:
    """Ban the nodes with a negative score, on which Pacemaker starts nothing."""
    banned: set[str] = set()
    for resource in group.resources:
        for node in (node for node, score in resource.scores.items() if score < 0):
            if resource.scores[node] == -INFINITY:
                resource.banned.add(node)
            elif resource.replica:
                plan.report(resource.name, f"its negative score for {node} is not added to the agent's promotion score")
            elif functools.reduce(add_scores, (each.scores.get(node, 0) for each in group.resources)) < 0:
                resource.banned.add(node)
                plan.note(resource.name, "a node with a negative total score is not a possible owner")
        if plan.nodes and banned | resource.banned >= plan.nodes.keys():
            # A resource must keep a possible owner.
            resource.disable()
            resource.banned, resource.scores = set(), {}
            plan.note(resource.name, "allowed on no node, so it is disabled; set possible owners before you enable it")
        banned |= resource.banned


class _Locations:
    def __init__(self, cib: Cib, plan: ImportPlan) -> None:
        self._cib, self._plan = cib, plan
        self.exclusive: dict[ImportedGroup, set[str]] = {}
        """The only nodes for a group, from resource-discovery=exclusive."""
        cluster = cib.properties.get("cluster-name")
        self._attributes = {
            name: node.attributes
            | {"#uname": name, "#id": node.id, "#kind": "cluster"}
            | ({"#cluster-name": cluster} if cluster else {})
            | ({"#site-name": site} if (site := node.attributes.get("site-name", cluster)) else {})
            for name, node in plan.nodes.items()
        }
        transient = {each.attrib.get("name") for each in cib.document.iterfind("status//transient_attributes//nvpair")}
        self._static = {name for each in self._attributes.values() for name in each if name not in transient}

    def translate(self, constraint: Element) -> None:
        """Translate one constraint. Raises Untranslated."""
        cib, plan, role = self._cib, self._plan, constraint.get("role", "")
        named = subjects(cib, constraint, role) + [Reference(each, role) for each in self._matching(constraint)]
        if named and all(each.name in plan.fences for each in named):
            cib.dismiss(constraint)
            plan.note(label(constraint), "a fence device has no location in clussvc")
            return
        if not named:
            raise Untranslated("it applies to no resource")
        discovery = constraint.get("resource-discovery", "always")
        if discovery != "always":
            plan.note(label(constraint), "resource-discovery does not limit the probes before a start in clussvc")
        for reference in (each for each in named if each.name not in plan.fences):
            for element in [*cib.children(constraint, "rule")] or [constraint]:
                with reporting(cib, plan, constraint):
                    how = reference.how if element is constraint else element.get("role", reference.how)
                    # For a location, Pacemaker treats Unpromoted as Started: every instance starts in that role.
                    resources = resolve(plan, Reference(reference.name, "" if role_of(how) == "unpromoted" else how))
                    first = resources[0]
                    scores = self._node_score(element) if element is constraint else self._rule(element, first)
                    for node, score in scores.items():
                        first.scores[node] = add_scores(first.scores.get(node, 0), score)
                        for member in resources[1:]:
                            member.scores.setdefault(node, 0)
                    if discovery == "exclusive":
                        self.exclusive.setdefault(plan.group_of(first), set()).update(scores)

    def _matching(self, constraint: Element) -> list[str]:
        """Return the top-level resources that rsc-pattern selects."""
        if (pattern := constraint.get("rsc-pattern")) is None:
            return []
        # POSIX classes mean something else to Python, and a repeated group can take exponential time.
        if re.search(r"\[[:=.\[]|\)[*+{]|\\[\w<>]", pattern):
            raise Untranslated("its rsc-pattern is too complex; name the resources one by one")
        names = [each.attrib.get("id", "") for each in self._cib.resources if each.tag != "template"]
        try:
            return [
                each for each in names if bool(re.search(pattern.removeprefix("!"), each)) != pattern.startswith("!")
            ]
        except (re.error, OverflowError) as error:
            raise Untranslated(f"its rsc-pattern is invalid: {error}") from error

    def _node_score(self, constraint: Element) -> dict[str, int]:
        name, score = constraint.get("node", ""), read_score(constraint.get("score", ""))
        found = {each: score for each in self._plan.nodes or [name] if each.casefold() == name.casefold()}
        if not found and self._cib.root.find("nodes/node") is None:
            raise Untranslated(f"this cluster has no node {name}; add it, or rename it in the file")
        if not found:
            self._plan.note(label(constraint), f"it has no effect, because {name} is not a node")
        return found

    def _rule(self, element: Element, resource: ImportedResource) -> dict[str, int]:
        """Return the scores of a rule on static attributes, or translate a rule on run-time attributes."""
        rule, source = read_rule(element), element.get("score-attribute")
        score = 0 if source else read_score(element.get("score", ""))
        tested = {each.attribute for each in rule.expressions()} | ({source} if source else set())
        if not self._attributes:
            raise Untranslated("its rule cannot be evaluated, because the file lists no nodes")
        if not (changing := sorted(tested - self._static)):
            for name in sorted(each for each in tested if not each.startswith("#")):
                self._plan.note(f"node attribute {name}", "rules were evaluated once; a later change moves nothing")
            return {
                node: read_score(attributes.get(source, "-INFINITY")) if source else score
                for node, attributes in self._attributes.items()
                if rule.holds(attributes)
            }
        if score == -INFINITY:
            resource.conditions += conditions_for_ban(rule)
        elif score > 0 and (server := self._enqueue_replication_server(rule)):
            resource.follows = server
        else:
            raise Untranslated(
                f"its rule ranks nodes by {', '.join(changing)}, which is not a permanent node attribute; "
                "NodeConditions can only require a value, and a network's PingTargets can replace a ping resource"
            )
        return {}

    def _enqueue_replication_server(self, rule: Rule) -> ImportedResource | None:
        """Return the SAP ERS instance whose agent sets the attribute in the rule ``runs_ers_SID eq 1``."""
        test, *others = rule.expressions()
        if others or (test.operation, test.value) != ("eq", "1"):
            return None
        for each in self._plan.resources:
            values = each.private
            is_server = values.get("Agent", "").endswith(":SAPInstance") and is_true(values.get("IS_ERS"))
            if is_server and test.attribute == f"runs_ers_{values.get('InstanceName', '').partition('_')[0]}":
                return each
        return None
