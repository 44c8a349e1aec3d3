"""Validation of groups on their possible owners: readiness checks, and probes for services outside the cluster."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.snapshot import Answers, Snapshot, about_resource
from clussvc.model.config import Config
from clussvc.model.problems import Problem, Subject
from clussvc.model.resources.probes import TAKEOVER_GUIDE


def readiness_findings(config: Config, answers: Answers) -> Iterator[Problem]:
    """Report the answers to the query ``ready``, except the resources that cannot run, which status reports too."""
    fingerprints: dict[str, dict[str, list[str]]] = {}
    for name, answer in answers.items():
        node = Subject("groups", "node", name)
        if "silent" in answer:
            summary = f"{name} was not checked"
            yield node.warning("not-checked", summary, "Validate again when it answers.", cause=answer["silent"])
            continue
        unsafe = answer.get("unsafe", {})
        for resource, cause in unsafe.items():
            subject = _about(config, resource, name)
            yield subject.warning("unsafe-setting", f"{resource} on {name}", "Change that setting.", cause=cause)
        if late := answer.get("unchecked"):
            more = f" and {len(late) - 10} more" if late[10:] else ""
            summary = f"{name} ran out of time for the configuration checkers of {', '.join(late[:10])}{more}"
            yield node.warning("not-checked", summary, "Validate their groups one at a time.")
        if paths := answer.get("unexamined"):
            summary = f"{name} did not examine {', '.join(paths)}, which it gets only with the group"
            yield node.passed("paths-unexamined", summary)
        if not unsafe and not answer["problems"] and not answer.get("unmet"):
            yield node.passed("node-ready", f"{name} passed {'the other' if paths else 'all'} checks")
        for resource, fingerprint in answer["fingerprints"].items():
            fingerprints.setdefault(resource, {}).setdefault(fingerprint, []).append(name)
    for resource, versions in fingerprints.items():
        if len(versions) > 1:
            sides = " and ".join(", ".join(nodes) for nodes in versions.values())
            remedy = "Give all nodes the same script, container image or server version."
            yield _about(config, resource).warning("versions-differ", f"{resource} differs between {sides}", remedy)


def probe_findings(snapshot: Snapshot) -> Iterator[Problem]:
    """Report services that may be active outside the cluster. Status reports those that certainly are."""
    config, probes = snapshot.config, snapshot.probes
    for conflict in probes.conflicts:
        if not conflict.blocks:
            subject = _about(config, conflict.resource, conflict.node)
            yield subject.warning("maybe-active", conflict.summary, conflict.remedy, cause=conflict.cause)
    for problem in probes.unprobed:
        if "silent" not in probes.ready.get(problem.node, {}):
            yield problem
    for (text, remedy), nodes in probes.host_warnings.items():
        names = ", ".join(nodes)
        yield Subject("groups", "node", names).warning("host-warning", names, remedy, cause=text)
    if names := ", ".join(probes.pacemaker):
        summary = f"Pacemaker is running on {names}. A service that both clusters manage can run on two nodes"
        remedy = f"Stop and disable it as described in {TAKEOVER_GUIDE}."
        yield Subject("system", "node", names).warning("pacemaker-running", summary, remedy)


def _about(config: Config, name: str, node: str = "") -> Subject:
    """Return the resource that a node has named. It may have been renamed or deleted since."""
    resource = config.resource_named(name)
    if resource is None:
        return Subject("groups", "resource", name, node=node)
    return about_resource(config, resource, "groups", node)
