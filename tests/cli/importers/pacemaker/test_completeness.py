"""Nothing in a CIB is dropped silently, and the sample configurations import."""

from __future__ import annotations

from pathlib import Path
from xml.etree import ElementTree

import pytest

from benchmarks.peers.placement.__main__ import CONFIGURATIONS
from benchmarks.peers.placement.ours import Cluster
from benchmarks.peers.placement.scheduler import parse
from clussvc import api
from cluster_cli.importers.pacemaker import translate
from cluster_cli.importers.pacemaker.irrelevant import IRRELEVANT
from tests.cli.importers.pacemaker.cibs import (
    ABC,
    TOGETHER,
    WEB,
    agent,
    cib,
    location,
    members,
    operations,
    properties,
    tag,
    values,
    with_node,
)

pytestmark = pytest.mark.suite("exhaustive")

SAMPLES = {each.stem[:2]: each.read_text() for each in sorted(CONFIGURATIONS.glob("*.xml"))}

MISSING = {"13": "pgsql-pri-ip starts just before pgsqld is promoted", "16": "net.ipv4.ip_nonlocal_bind=1"}
VARIED = with_node(
    cib(
        ABC
        + WEB
        + tag(
            "template", operations(name="start", timeout=5) + values(priority=1), id="t", type="x", **{"class": "ocf"}
        )
        + tag("primitive", values("utilization", cpu=1), id="d", template="t"),
        TOGETHER + tag("rsc_order", members("a", "b")) + location("tagged", 1, 5),
        properties(placement_strategy="utilization") + '<tags><tag id="tagged"><obj_ref id="d"/></tag></tags>',
    ),
    1,
    values("utilization", cpu=2),
)
INJECTIONS = {
    "attribute": lambda element: element.set("novel", "1"),
    "element": lambda element: element.append(parse("<novel/>")),
    "nvpair": lambda element: element.append(parse('<nvpair name="novel" value="1"/>')),
    "meta": lambda element: element.append(parse(values(novel=1))),
    "parameter": lambda element: element.append(parse(values("instance_attributes", novel=1))),
}


@pytest.mark.parametrize("number", SAMPLES)
def test_the_samples_import_and_start(number):
    plan = translate(SAMPLES[number])
    cluster = Cluster.with_nodes(plan.nodes)
    cluster.change([*plan.changes(), *(api.group.online(each.name) for each in plan.groups)])
    cluster.set_nodes(None, {node: {"pingd": "1"} for node in plan.nodes})

    assert len(plan.resources) == len(cluster.settle())
    assert (number not in MISSING) == plan.data()["complete"]
    assert all(MISSING[number] in each for each in plan.untranslated)


def test_the_address_of_paf_stays_up_during_a_demotion():
    assert ["pgsql-pri-ip"] == [each.name for each in translate(SAMPLES["13"]).primaries["pgsqld"].needs]


def test_the_sap_enqueue_server_follows_its_replication_server():
    assert "grp_ERS" == translate(SAMPLES["11"]).groups[0].common["FailoverFollows"]


@pytest.mark.parametrize("kind", INJECTIONS)
@pytest.mark.parametrize("name", ["varied", "01", "11", "14", "17", "20"])
def test_anything_unknown_is_passed_on_or_reported(name, kind):
    """Parameters, node attributes and capacities may have any name. Anything else makes the import incomplete."""
    text = SAMPLES.get(name, VARIED)
    assert [] == translate(text).untranslated
    for position, original in enumerate(parse(text).iter()):
        if original.tag == "status":
            break
        document = parse(text)
        INJECTIONS[kind]([*document.iter()][position])
        plan = translate(ElementTree.tostring(document, encoding="unicode"))
        assert plan.untranslated or "novel" in repr([*plan.changes()]), (original.tag, original.attrib)


def test_a_shared_set_is_tracked_for_each_use():
    shared = values("instance_attributes", x=1).replace(">", ' id="shared">', 1)
    service = '<primitive id="b" class="systemd" type="b"><instance_attributes id-ref="shared"/></primitive>'
    assert ["b: x=1: it has no equivalent in clussvc"] == translate(cib(agent("a", shared) + service)).untranslated


def test_the_reference_lists_everything_that_is_ignored():
    page = (Path(__file__).parents[4] / "docs/migration/from-pacemaker.md").read_text()
    assert [] == [name for each in IRRELEVANT for name in each.names.split() if f"`{name}`" not in page]
