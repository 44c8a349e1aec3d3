"""Imported configurations agree with crm_simulate, and the comparison detects wrong translations."""

from __future__ import annotations

import shutil
from xml.etree import ElementTree

import pytest

from benchmarks.peers.placement.__main__ import CONFIGURATIONS
from benchmarks.peers.placement.comparison import compare
from benchmarks.peers.placement.scheduler import parse
from cluster_cli.importers.pacemaker import translate
from tests.cli.importers.pacemaker.cibs import (
    ABC,
    TOGETHER,
    cib,
    clone,
    colocation,
    location,
    order,
    rule,
    tag,
    values,
)

SAMPLES = {each.stem[:2]: each.read_text() for each in sorted(CONFIGURATIONS.glob("*.xml"))}

pytestmark = pytest.mark.skipif(not shutil.which("crm_simulate"), reason="needs the package pacemaker-cli-utils")
STICKY = tag("rsc_defaults", values(resource_stickiness=100))
PROMOTABLE = clone("p", promotable="true")
FAULTS = {
    "ban": (cib(ABC, location("a", 1) + location("a", 2)), cib(ABC), "in Pacemaker on no node"),
    "one point": (cib(ABC, location("a", 1, 1), STICKY), cib(ABC, location("a", 2, 1), STICKY), "up: a on NODE2"),
    "failback": (cib(ABC, location("a", 1, 5)), cib(ABC, location("a", 1, 5), STICKY), "NODE1 returns"),
    "stickiness": (cib(ABC, location("a", 1, 5), STICKY), cib(ABC, location("a", 1, 5)), "NODE1 returns"),
    "colocation": (cib(ABC, TOGETHER), cib(ABC), "in Pacemaker on"),
    "direction": (
        cib(ABC, colocation("b", "a") + location("b", 2) + location("b", 3)),
        cib(ABC, colocation("a", "b") + location("b", 2) + location("b", 3)),
        "a on no node",
    ),
    "set": (cib(ABC, TOGETHER.replace("INF", "-INF")), cib(ABC), "in Pacemaker on no node"),
    "order": (cib(ABC, order("a", "b")), cib(ABC), "b does not wait for a"),
    "instances": (
        *(cib(clone("p", clone_max=1), location("p-clone", node, 5), STICKY) for node in (1, 2)),
        "up: p on NODE2",
    ),
    "instance that fails back": (
        *(
            cib(clone("p", clone_max=2), location("p-clone", 1, 900) + location("p-clone", node, 500), STICKY)
            for node in (2, 3)
        ),
        "NODE1 returns: p on NODE1 NODE3",
    ),
    "soft anti-affinity": (
        cib(ABC, colocation("c", "a", -500), STICKY),
        cib(ABC, colocation("c", "a"), STICKY),
        "in Pacemaker on",
    ),
    "promotion": (
        *(cib(PROMOTABLE, rule("p-clone", f"#uname eq NODE{node}", score=5, role="Promoted")) for node in (1, 2)),
        "up: p:promoted on NODE2",
    ),
}


def with_ids(text):
    document = parse(text)
    for number, element in enumerate(document.iter()):
        element.attrib.setdefault("id", f"id{number}")
    return ElementTree.tostring(document, encoding="unicode")


@pytest.mark.parametrize("number", sorted(SAMPLES.keys() - {"13", "16"}))
def test_the_samples_agree(number):
    result = compare(SAMPLES[number], translate(SAMPLES[number]))
    assert [] == result.disagreements and result.scenarios >= 5


@pytest.mark.parametrize("fault", FAULTS)
def test_only_the_right_translation_agrees(fault):
    right, wrong, words = FAULTS[fault]
    assert [] == compare(with_ids(right), translate(right)).disagreements
    assert words in "\n".join(compare(with_ids(right), translate(wrong)).disagreements)
