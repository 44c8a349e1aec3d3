"""Validation and ``restype`` report what cannot be suspended, with the real type inspector."""

from dataclasses import replace
from types import SimpleNamespace

from clussvc.diagnostics.validate.suspension_findings import suspension_findings
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.service.queries.suspension import answer_suspension
from clussvc.service.resource_types.inspector import TypeInspector
from tests.cli.fake_access import FakeAccess
from tests.unit.groups.samples import BUILT_IN_TYPES


def test_groups_that_cannot_be_suspended_are_named_with_the_reason():
    base = FakeAccess().config()
    groups = {name: Group(id=name, name=name) for name in ("good", "agent", "zero")}
    groups["zero"] = replace(groups["zero"], suspend_timeout_s=0)
    kinds = {"good": "Generic Application", "agent": "OCF Agent", "zero": "Generic Application"}
    resources = {name: Resource(id=name, name=name.upper(), group=name, type=kind) for name, kind in kinds.items()}
    config, inspector = (
        replace(base, groups=groups, resources=resources, level=LEVEL_MAX, types=BUILT_IN_TYPES),
        TypeInspector(),
    )
    access = SimpleNamespace(config=lambda: config, node_id=lambda: next(iter(config.nodes)))
    try:
        answer = answer_suspension(access, inspector, {"groups": []})
        summaries = [answer_suspension(access, inspector, {"type": each})["summary"] for each in kinds.values()]
    finally:
        inspector.close()

    answers = {"A": {**answer, "freezer": ""}, "B": {"freezer": "no freezer"}, "C": {"silent": "it is unreachable"}}
    assert [each.sentence for each in suspension_findings(config, [], answers)] == [
        "No group can be suspended on B: no freezer.",
        "agent cannot be suspended (AGENT: the type OCF Agent does not support suspension).",
        "zero is not suspended, because its SuspendTimeout is 0.",
    ]
    assert not list(suspension_findings(config, ["good"], {"A": answers["A"]}))
    assert (summaries[0], summaries[1][:3]) == ("yes.", "no.")
