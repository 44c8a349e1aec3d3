"""Pacemaker's side of the comparison: ``crm_simulate`` on a configuration with a generated status section."""

from __future__ import annotations

import copy
import hashlib
import itertools
import json
import os
import subprocess
import tempfile
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple
from xml.etree import ElementTree
from xml.etree.ElementTree import Element, SubElement

from benchmarks.peers.placement.situation import PROMOTED, Placement, Situation
from cluster_cli.importers.pacemaker.cib import is_true
from cluster_cli.importers.pacemaker.plan import reachable

PROMOTION_SCORE: Final = "10"
TRANSITIONS_MAX: Final = 5


class NoAnswer(Exception):
    """crm_simulate cannot process the configuration."""


class Outcome(NamedTuple):
    """Where Pacemaker runs the resources, and the pairs of resources of which the second starts after the first."""

    placement: Placement
    orders: frozenset[tuple[str, str]]


def parse(text: str) -> Element:
    """Parse XML that the import has accepted, or that crm_simulate has written."""
    return ElementTree.fromstring(text)


class Scheduler:
    """Runs crm_simulate for one configuration. Lost nodes count as fenced, and quorum is never lost."""

    def __init__(self, text: str, cache: Path | None = None) -> None:
        self._cache = cache
        self._configuration = next(parse(text).iter("configuration"), Element("configuration"))
        _turn_off(self._configuration, ("maintenance-mode", "stonith-enabled", "fencing-enabled"))
        templates = {each.get("id"): each for each in self._configuration.iter("template")}
        self._agents = {
            each.get("id", ""): {
                key: value
                for key, value in templates.get(each.get("template"), each).items()
                if key in ("class", "provider", "type")
            }
            for each in self._configuration.iter("primitive")
        }

    def run(self, situation: Situation) -> Outcome:
        """Run transitions until the placement is stable. The orders are those of the first."""
        first = self._simulate(self._cib(situation))
        before, after = situation.active, first.placement
        for _ in range(TRANSITIONS_MAX):
            if before == after:
                return Outcome(after, first.orders)
            before, after = after, self._simulate(self._cib(replace(situation, active=after))).placement
        raise NoAnswer("Pacemaker keeps moving resources")

    def is_tie(self, situation: Situation, theirs: Placement, ours: Placement) -> bool:
        """Return whether Pacemaker rates our placement as high as its own.

        Both must run the same resources. Ours must not move more of them, nor other ones if any is sticky. Pacemaker is
        given our placement, without stickiness for everything that we started. Without stickiness it keeps a resource
        on its node only if no other node has a higher score. The instances of a clone are interchangeable.
        """
        if _instances(theirs) != _instances(ours):
            return False
        pairs = self._configuration.iterfind(".//nvpair[@name='resource-stickiness']")
        is_sticky = any(each.get("value") != "0" for each in pairs)
        kept, they_kept = _instances(situation.active & ours), _instances(situation.active & theirs)
        if not (kept >= they_kept if is_sticky else kept.total() >= they_kept.total()):
            return False
        cib = self._cib(replace(situation, active=ours))
        started = {name.removesuffix(PROMOTED) for name, _ in ours - situation.active}
        for primitive in cib.iter("primitive"):
            if (name := primitive.get("id")) in started:
                values = SubElement(primitive, "meta_attributes", id=f"tie-{name}", score="INFINITY")
                SubElement(values, "nvpair", id=f"tie-{name}-0", name="resource-stickiness", value="0")
        _raise_scores(cib, theirs, ours)
        return self._simulate(cib).placement == ours

    def _cib(self, situation: Situation) -> Element:
        header = {"validate-with": "none", "have-quorum": "1", "epoch": "1", "num_updates": "0", "admin_epoch": "0"}
        cib = Element("cib", header)
        cib.append(copy.deepcopy(self._configuration))
        status = SubElement(cib, "status")
        for node in self._configuration.iterfind("nodes/node"):
            key, name = node.get("id", ""), node.get("uname", "")
            state = SubElement(status, "node_state", id=key, uname=name)
            if name == situation.down:
                state.attrib.update(in_ccm="false", crmd="offline", join="down", expected="down")
                continue
            state.attrib.update(in_ccm="true", crmd="online", join="member", expected="member")
            values = SubElement(SubElement(state, "transient_attributes", id=key), "instance_attributes", id=f"s-{key}")
            scores = {f"master-{each}": PROMOTION_SCORE for each in self._agents}
            for attribute, value in {**situation.attributes[name], **scores}.items():
                SubElement(values, "nvpair", id=f"s-{key}-{len(values)}", name=attribute, value=value)
            history = SubElement(SubElement(state, "lrm", id=key), "lrm_resources")
            for resource, agent in self._agents.items():
                is_promoted = (resource + PROMOTED, name) in situation.active
                code = 8 if is_promoted else 0 if (resource, name) in situation.active else 7
                SubElement(
                    SubElement(history, "lrm_resource", agent, id=resource), "lrm_rsc_op", _probe(resource, code)
                )
        return cib

    def _simulate(self, cib: Element) -> Outcome:
        text = ElementTree.tostring(cib)
        saved = self._cache / hashlib.sha256(text).hexdigest() if self._cache else None
        answer = json.loads(saved.read_text()) if saved and saved.exists() else _crm_simulate(text)
        if saved:
            saved.write_text(json.dumps(answer))
        devices = {name for name, agent in self._agents.items() if agent.get("class") == "stonith"}
        return Outcome(*(frozenset((a, b) for a, b in pairs if a not in devices) for pairs in answer))


def _instances(placement: Placement) -> Counter[str]:
    return Counter(name for name, _ in placement)


def _raise_scores(cib: Element, theirs: Placement, ours: Placement) -> None:
    """Add equal points for both choices, because Pacemaker prefers the current node among equal scores only above 0.

    Colocations pass the points on. To favour no node, all nodes get them, unless that could allow a forbidden one.
    """
    providers = {each.get("with-rsc") for each in cib.iter("rsc_colocation") if "-" in each.get("score", "")}
    symmetric = all(is_true(each.get("value")) for each in cib.iterfind(".//nvpair[@name='symmetric-cluster']"))
    nodes = {each.get("uname", "") for each in cib.iterfind("*/nodes/node")}
    for resource, section in itertools.product(cib.iterfind("*/resources/*"), cib.iterfind("*/constraints")):
        key, names = resource.get("id", ""), {each.get("id") for each in resource.iter("primitive")}
        # An anti-colocation subtracts the dependent's points from its provider, which therefore needs more.
        points = 10 if any(name in names for name, _ in theirs ^ ours) else 1
        score = str(points * 10 if key in providers else points)
        used = {node for name, node in theirs | ours if name in names}
        for node in sorted(nodes if used and symmetric and resource.tag in ("primitive", "group") else used):
            SubElement(section, "rsc_location", id=f"tie-{len(section)}", rsc=key, node=node, score=score)


def _turn_off(configuration: Element, properties: tuple[str, ...]) -> None:
    """Set cluster properties to false. Pacemaker starts nothing in maintenance, or with fencing but no device."""
    section = configuration.find("crm_config")
    section = SubElement(configuration, "crm_config") if section is None else section
    added = SubElement(section, "cluster_property_set", id="comparison")
    for name in properties:
        SubElement(added, "nvpair", id=f"comparison-{name}", name=name)
        for each in section.iterfind(f"*/nvpair[@name='{name}']"):
            each.set("value", "false")


def _probe(resource: str, code: int) -> dict[str, str]:
    key = f"1:1:{code}:00000000-0000-0000-0000-000000000000"
    result = {"call-id": "1", "rc-code": str(code), "op-status": "0", "transition-key": key}
    return {"id": f"{resource}_last_0", "operation": "monitor", "interval": "0", **result}


def _crm_simulate(cib: bytes) -> tuple[list[tuple[str, str]], list[tuple[str, str]]]:
    with tempfile.TemporaryDirectory() as directory:
        source, graph = Path(directory, "cib.xml"), Path(directory, "graph.xml")
        source.write_bytes(cib)
        command = ["crm_simulate", "--simulate", "--output-as=xml", f"--xml-file={source}", f"--save-graph={graph}"]
        environment = os.environ | {"CIB_shadow_dir": directory}
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300, env=environment)
        if done.returncode:
            raise NoAnswer(f"crm_simulate exited with {done.returncode}")
        placement = [
            (each.get("id", "").partition(":")[0] + suffix, node.get("name", ""))
            for each in parse(done.stdout).iterfind("revised_cluster_status/resources//resource")
            for node in each.iterfind("node")
            for suffix in (("", PROMOTED) if each.get("role") in ("Promoted", "Master") else ("",))
        ]
        return placement, _orders(parse(graph.read_text()))


def _orders(graph: Element) -> list[tuple[str, str]]:
    """Return the pairs of starts and promotions that are connected by a path in the transition graph."""
    inputs, starts = {}, {}
    for synapse in graph:
        for action in synapse.iterfind("action_set/*"):
            inputs[action.get("id")] = [each.get("id") for each in synapse.iterfind("inputs/trigger/*")]
            suffix = {"start": "", "promote": PROMOTED}.get(action.get("operation", ""))
            if suffix is not None and (primitive := action.find("primitive")) is not None:
                starts[action.get("id")] = primitive.get("id", "").partition(":")[0] + suffix
    return [
        (starts[earlier], name)
        for action, name in starts.items()
        for earlier in reachable(action, lambda each: inputs.get(each, ()))
        if starts.get(earlier, name) != name
    ]
