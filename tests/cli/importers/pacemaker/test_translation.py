"""Translation of Pacemaker configurations."""

from __future__ import annotations

import pytest

from clussvc import api
from clussvc.admin.server import AdminServer
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.pacemaker import translate
from cluster_cli.lab.cluster import run_cli
from tests.cli.fake_access import FakeAccess
from tests.cli.importers.pacemaker.cibs import (
    ABC,
    MIRRORED,
    TOGETHER,
    WEB,
    agent,
    cib,
    clone,
    colocation,
    location,
    members,
    operations,
    order,
    properties,
    rule,
    tag,
    values,
    with_node,
)


def needs(plan):
    return {part.name: [each.name for each in part.needs] for imported in plan.groups for part in imported.resources}


def disabled(plan):
    return [each.name for each in plan.resources if each.common.get("Enabled") == "0"]


def groups(text):
    plan = translate(text)
    assert [] == plan.untranslated
    return {each.name: each for each in plan.groups}


def test_a_service_on_a_promoted_clone():
    assert [*translate(MIRRORED).lines()][:6] == [
        "Group mirror, never on NODE3, GroupType=parallel MaxInstances=2",
        "  disk: OCF Agent Agent=ocf:heartbeat:Stateful MetaAttributes=notify=false,promotable=true",
        "Group web, preferably on NODE2 NODE1, AutoFailbackType=1",
        "  disk-leader: Leadership Of=disk",
        "  ip: OCF Agent Agent=ocf:heartbeat:Dummy (after disk-leader)",
        "  server: Generic Service ServiceName=nginx (after ip)",
    ]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_the_cluster_accepts_the_import(tmp_path, encoding):
    access, file = FakeAccess(), tmp_path / "cib.xml"
    access.value_problems = lambda *_: ()
    file.write_text(MIRRORED, encoding=encoding)

    with AdminServer(access, str(tmp_path / "socket")):
        done = run_cli(tmp_path / "socket", ("import", str(file), "/yes"))

    assert not done.returncode, done.stderr
    config = access.config()
    assert config.resource_named("ip").depends_on == (config.resource_named("disk-leader").id,)
    assert config.group_named("web").preferred_owners == (2, 1)
    assert {*config.resource_named("disk").possible_owners} == {1, 2}


def test_operations_and_failure_settings_become_properties():
    operations = """<operations><op name="monitor" interval="10s"/><op name="start" timeout="90s"/>
    <op name="monitor" interval="1s" enabled="false"/><op name="monitor" interval="1m">
    <instance_attributes><nvpair name="OCF_CHECK_LEVEL" value="10"/></instance_attributes></op></operations>"""
    defaults = f"<rsc_defaults>{values(migration_threshold=3, failure_timeout='2min')}</rsc_defaults>"
    defaults += f"<op_defaults>{values(timeout='9s')}</op_defaults>"

    plan = translate(cib(agent("a", operations) + agent("b", values(migration_threshold=0)), more=defaults))

    (a,), (b,) = plan.resources_by_id.values()
    assert a.private["CheckLevel"] == "10"
    assert a.common == {
        "LooksAlivePollInterval": "10000",
        "IsAlivePollInterval": "60000",
        "PendingTimeout": "100000",
        "RestartThreshold": "2",
        "RestartPeriod": "120000",
    }
    assert b.common == {"PendingTimeout": "10000", "RestartPeriod": "120000"}


def test_templates_and_references_are_resolved():
    shared = values("instance_attributes", x=1, y=1).replace(">", ' id="shared">', 1)
    resources = f"""<template id="t" class="ocf" provider="own" type="app">{shared}</template>
    <primitive id="a" template="t">{values("instance_attributes", y=2)}</primitive>"""

    plan = translate(cib(resources + agent("b", '<instance_attributes id-ref="shared"/>')))

    assert plan.resources_by_id["a"][0].private == {"Agent": "ocf:own:app", "x": "1", "y": "2"}
    assert plan.resources_by_id["b"][0].private["x"] == "1"
    assert plan.untranslated == []


@pytest.mark.parametrize(
    ("orders", "expected"),
    [
        (f"<rsc_order>{members('a', 'b', 'c')}</rsc_order>", {"b": ["a"], "c": ["b"]}),
        (f"<rsc_order>{members('a', 'b', sequential='false')}{members('c')}</rsc_order>", {"c": ["a", "b"]}),
        (f"<rsc_order>{members('a')}{members('b', 'c', sequential='no')}</rsc_order>", {"b": ["a"], "c": ["a"]}),
        ('<rsc_order first="a" first-action="stop" then="b"/>', {"a": ["b"]}),
        ('<rsc_order first="a" then="b"/><rsc_order first="b" then="a"/>', {"b": ["a"]}),
        ('<rsc_order first="a" then="b" kind="Optional"/>', {"b": ["a"]}),
    ],
)
def test_order_constraints_become_dependencies(orders, expected):
    plan = translate(cib(ABC, orders + TOGETHER))

    assert len(plan.groups) == 1
    assert needs(plan) == {"a": [], "b": [], "c": []} | expected


@pytest.mark.parametrize(("stickiness", "fails_back"), [(0, True), (49, True), (50, False), ("INFINITY", False)])
def test_a_group_fails_back_unless_stickiness_prevents_it(stickiness, fails_back):
    defaults = f"<rsc_defaults>{values(resource_stickiness=stickiness)}</rsc_defaults>"

    (imported,) = translate(cib(WEB, '<rsc_location rsc="web" node="NODE1" score="100"/>', defaults)).groups

    assert ("AutoFailbackType" in imported.common) == fails_back


def test_location_constraints_ban_nodes():
    other = '<expression attribute="#uname" operation="ne" value="NODE1"/>'
    located = f"""<rsc_location rsc="a" node="NODE2" score="0"/><rsc_location rsc="a" node="NODE1" score="9"/>
    <rsc_location rsc="b"><rule score="-INFINITY">{other}</rule></rsc_location>
    <rsc_location score="5" node="NODE1">{members("b")}</rsc_location>
    <rsc_location rsc="b" node="NODE2" score="INFINITY"/>"""
    opt_in = f"<crm_config>{values('cluster_property_set', symmetric_cluster='false')}</crm_config>"

    plan = translate(cib(ABC, located, opt_in))

    assert [imported.banned for imported in plan.groups] == [["NODE3"], ["NODE2", "NODE3"], []]
    assert ["c"] == disabled(plan)


def test_negative_colocation_becomes_anti_affinity():
    plan = translate(cib(ABC, '<rsc_colocation id="apart" rsc="a" with-rsc="c" score="-100"/>'))

    assert [imported.common.get("AntiAffinityClassNames") for imported in plan.groups] == ["apart", None, "apart"]
    assert plan.untranslated == []


@pytest.mark.parametrize(
    ("given", "words"),
    [
        (cib(f'<master id="m">{agent("p", kind="pgsql")}</master>'), "postgresql-ha"),
        (cib(f'<master id="m">{agent("p")}{values(master_max=2)}</master>'), "exactly one replica"),
        (cib(f'<clone id="m">{agent("p")}{values(globally_unique="true")}</clone>'), "all instances are identical"),
        (cib('<bundle id="m"/>'), "Container"),
        (cib(agent("a", values(allow_migrate="true"))), "a: allow-migrate"),
        (cib(agent("a", '<operations><op name="monitor" on-fail="fence"/></operations>')), "on-fail=fence"),
        (cib(agent("a", "<instance_attributes><rule/></instance_attributes>")), "have a rule"),
        (cib(ABC, '<rsc_order first="a" then="gone"/>'), "gone was not translated"),
        (cib(ABC, '<rsc_location rsc="a" node="NODE1" score="red"/>'), "not a number"),
        (cib(ABC, '<rsc_location rsc="a"><rule score="1"><date_expression/></rule></rsc_location>'), "its rule"),
        (cib(ABC, '<rsc_ticket id="t" rsc="a"/>'), "rsc_ticket t"),
        (cib(agent("g", kind="controld")), "lock manager"),
        (cib(agent("a", values(is_managed="false"))), "is managed in clussvc"),
        (cib(agent("a", values("instance_attributes", agent="x"))), "agent=x"),
        (cib(agent("a", operations(name="start", timeout="soon"))), "not a duration"),
        (cib(agent("a", operations(name="monitor", interval=5, role="Stopped"))), "role=Stopped"),
        (cib(agent("a", '<meta_attributes id-ref="gone"/>')), "id-ref=gone"),
        (cib(clone("a", clone_min=2)), "clone-min"),
        (cib(clone("a", ordered="true")), "ordered=true"),
        (cib(ABC, order("a", "b", symmetrical="false")), "b also stops"),
        (cib(ABC, order("a", "b", kind="Serialize")), "Serialize"),
        (cib(ABC, order("a", "b", kind="Optional", symmetrical="false", then_action="stop")), "cannot wait"),
        (cib(ABC, colocation("a", "b", 100)), "does not follow"),
        (cib(ABC, colocation("a", "b", -5) + location("a", 1, 50)), "outweighs"),
        (cib(ABC, rule("a", "pingd lte 0")), "allows a node without pingd"),
        (cib(ABC, rule("a", "pingd defined", score=5)), "PingTargets"),
        (cib(ABC, rule("a", "x eq 1", "y eq 1")), "several tests"),
        (cib(ABC, location("a", 1, 5) + location("a", 2, 5)), "equal scores"),
        (cib(ABC + clone("k", clone_max=2), colocation("a", "k-clone")), "spare nodes"),
        (cib(ABC + clone("k"), colocation("k-clone", "a") + colocation("k-clone", "b")), "nothing keeps a and b"),
        (cib(ABC, colocation("a", "b", "-INFINITY") + location("a", 1, 5)), "does not make way"),
        (cib(ABC, colocation("a", "b", -50) + location("b", 1)), "separate only when"),
        (cib(ABC, colocation("a", "b", "-INFINITY") + location("a", 1)), "nodes that a cannot use"),
        (cib(ABC, colocation("c", "a") + colocation("c", "b")), "may separate them"),
        (cib(ABC, colocation("b", "a") + colocation("b", "c") + location("c", 1, 5)), "may separate them"),
        (cib(ABC, colocation("a", "b") + colocation("a", "c", "-INFINITY")), "may place b differently"),
        (cib(ABC + clone("k"), colocation("k-clone", "a") + location("k-clone", 1, 5)), "nodes of the clone"),
        (cib(ABC + clone("k"), colocation("a", "k-clone", 50) + location("k-clone", 1)), "may stop it instead"),
        (cib(clone("a", clone_max=2) + clone("b", interleave="true"), order("a-clone", "b-clone")), "interleave"),
        (
            cib(
                ABC + clone("p", promotable="true"),
                colocation("a", "p-clone", with_rsc_role="Promoted") + location("a", 1, 5) + location("p-clone", 2, 9),
            ),
            "the sum decides",
        ),
        (cib(agent("a", operations(name="monitor", interval=5, on_fail="stop"))), "on-fail=stop"),
        (
            with_node(cib(ABC, more=properties(placement_strategy="balanced")), 1, values("utilization", cpu=1)),
            "balanced",
        ),
        (cib(ABC, colocation("a", "b", -50) + colocation("b", "c", -50)), "if b has to join a"),
        (cib(ABC + clone("p", promotable="true"), colocation("p-clone", "a", "-INFINITY")), "displace the primary"),
        (
            cib(
                ABC + clone("p", promotable="true"),
                colocation("p-clone", "a") + colocation("b", "p-clone", with_rsc_role="Promoted") + location("b", 1, 5),
            ),
            "a ignores the preferred nodes",
        ),
        (cib(WEB, location("server", 1)), "(not on NODE1) also applies to ip"),
        (tag("resources", ABC), "without --scope"),
        (cib(ABC, more="<alerts><alert/></alerts>"), "notification set"),
    ],
    ids=lambda each: "" if each.startswith("<") else each,
)
def test_untranslated_parts_are_reported(given, words):
    (sentence,) = translate(given).untranslated

    assert words in sentence


@pytest.mark.parametrize(
    "text",
    [
        "",
        "no XML",
        "<a/>",
        "<crm_mon><resources/></crm_mon>",
        cib('<rule id="r"><rule id-ref="r"/></rule>'),
        '<!DOCTYPE a [<!ENTITY b "c">]><cib><resources/></cib>',
    ],
)
def test_invalid_input_is_refused(text):
    with pytest.raises(CommandFailed):
        translate(text)


def test_an_address_that_prefers_the_promoted_role_joins_its_group():
    clone = f'<clone id="db">{agent("one", kind="Stateful")}{values(promotable="true")}</clone>'
    wish = '<rsc_colocation id="c" rsc="ip" with-rsc="db" with-rsc-role="Promoted" score="2000"/>'
    plan = translate(cib(clone + agent("ip"), wish))
    assert ["one-leader", "ip"] == [part.name for part in plan.group_of(plan.primaries["db"]).resources]


def test_a_stopped_resource_is_disabled_with_its_dependents():
    resources = agent("old", values(target_role="Stopped")) + ABC
    assert ["old", "a", "b"] == disabled(translate(cib(resources, colocation("a", "old") + order("a", "b"))))


def test_an_unpromoted_clone_runs_without_a_primary():
    assert ["a-leader"] == disabled(translate(cib(clone("a", promotable="true", target_role="Unpromoted"))))


def test_a_resource_is_disabled_without_its_lock_manager_or_ticket():
    resources = tag("group", agent("dlm", kind="controld") + agent("fs"), id="g") + ABC
    plan = translate(cib(resources, order("dlm", "a") + tag("rsc_ticket", rsc="b", ticket="site")))
    assert ["fs", "a", "b"] == disabled(plan)


def test_long_monitor_timeouts_and_iso_durations_are_kept():
    monitor = operations(name="monitor", interval="PT1H", timeout="PT2M", start_delay="5s")
    (resource,) = translate(cib(agent("a", monitor))).resources
    assert ("120000", "5000") == (resource.private["MonitorTimeout"], resource.private["MonitorStartDelay"])
    assert "3600000" == resource.common["LooksAlivePollInterval"]


def test_on_fail_in_the_defaults_is_reported():
    plan = translate(cib(agent("a"), more=tag("op_defaults", values(on_fail="block"))))
    assert any("on-fail=block of monitor" in each for each in plan.untranslated)


def test_on_fail_stop_turns_off_restarts_until_the_failure_expires():
    stops = tag("op", name="start", on_fail="stop") + tag("op", name="monitor", interval=5, on_fail="stop")
    (resource,) = groups(cib(agent("a", tag("operations", stops) + values(failure_timeout=60))))["a"].resources
    assert ("0", "60000") == (resource.common["RestartAction"], resource.common["RetryPeriodOnFailure"])


def test_settings_without_an_effect_leave_the_import_complete():
    unused = properties(placement_strategy="balanced", transition_idle_timeout=60)
    assert [] == translate(cib(agent("a", operations(name="migrate_to", on_fail="block")), more=unused)).untranslated


@pytest.mark.parametrize(("pair", "reported"), [(("a", "fence"), False), (("fence", "a"), True)])
def test_an_order_matters_only_if_a_resource_waits_for_the_fence_device(pair, reported):
    plan = translate(cib(ABC + '<primitive id="fence" class="stonith" type="fence_xvm"/>', order(*pair)))
    assert reported == any(each.startswith("rsc_order") for each in plan.untranslated)


@pytest.mark.parametrize(("value", "banned"), [("2.5", ["NODE1"]), ("10", ["NODE1"]), ("many", ["NODE1"]), ("2", [])])
def test_both_values_decide_the_type_of_a_comparison(value, banned):
    text = with_node(cib(ABC, rule("a", "cores gt 2")), 1, values("instance_attributes", cores=value))
    assert banned == groups(text)["a"].banned


def test_tracing_is_left_out_with_a_note():
    plan = translate(cib(agent("a", values("instance_attributes", x=1).replace('"x"', '"trace_ra"'))))
    assert ["Agent"] == [*plan.resources[0].private]
    assert plan.data()["complete"] and "a: trace_ra=1: agent tracing is left out" in plan.data()["notes"]


def test_the_ban_of_a_dependent_does_not_bind_its_provider():
    found = groups(cib(ABC, colocation("b", "a") + location("b", 2) + location("b", 3)))
    assert ([], ["NODE1"]) == (found["a"].banned, found["a"].preferred)
    assert {"FirmLocalDependencies": "a"} == found["b"].common


@pytest.mark.parametrize(
    ("constraint", "expected"),
    [
        (order("b", "a"), {"FirmDependencies": "b"}),
        (order("b", "a", kind="Optional"), {"SoftDependencies": "b"}),
        (order("d-clone", "a"), {"FirmDependencies": "d-clone", "SoftDependencies": "d-clone"}),
        (colocation("a", "d-clone"), {"FirmLocalDependencies": "d-clone"}),
        (colocation("a", "d-clone", with_rsc_role="Promoted"), {"FirmLocalDependencies": "d-clone"}),
        (colocation("a", "d-clone", 100), {"SoftLocalDependencies": "d-clone"}),
        (colocation("b", "a", "-INFINITY"), {"StrictAntiAffinity": "b-a", "Priority": "2001"}),
        (rule("a", "pingd not_defined", "pingd lte 0", boolean_op="or"), {"NodeConditions": "pingd>0"}),
        (location("a", 1, 100) + location("a", 2, 50), {"FailoverOrder": "best", "AutoFailbackType": "1"}),
    ],
)
def test_constraints_become_group_properties(constraint, expected):
    assert expected == groups(cib(ABC + clone("d", promotable="true", promoted_max=3), constraint))["a"].common


def test_a_leadership_goes_where_a_constrained_replica_can_run():
    found = groups(cib(ABC + clone("p", promotable="true"), colocation("p-clone", "a")))
    assert {"FirmLocalDependencies": "p-clone"} == found["p-leader"].common


def test_a_provider_keeps_its_preferences_among_nodes_that_its_dependent_cannot_use():
    found = groups(cib(ABC, colocation("b", "a") + location("b", 2) + location("b", 3) + location("a", 3, 5)))
    assert ["NODE1", "NODE3"] == found["a"].preferred


def test_optional_orders_are_transitive():
    found = groups(cib(ABC, order("a", "b", kind="Optional") + order("b", "c", kind="Optional")))
    assert {"SoftDependencies": "b,a"} == found["c"].common


@pytest.mark.parametrize(
    ("given", "kind"), [({}, "FirmLocalDependencies"), ({"require_all": "no"}, "FirmDependencies")]
)
def test_an_order_between_interleaved_clones_is_local(given, kind):
    found = groups(cib(clone("a") + clone("b", interleave="true"), order("a-clone", "b-clone", **given)))
    assert {kind: ["a-clone"]} == found["b-clone"].lists


def test_all_members_of_a_negative_set_exclude_each_other():
    a, b, c = (
        {*each.lists["StrictAntiAffinity"]} for each in groups(cib(ABC, TOGETHER.replace("INF", "-INF"))).values()
    )
    assert a & b and b & c and a & c


def test_rules_on_permanent_attributes_become_owners():
    text = cib(ABC, rule("a", "cores not_defined") + rule("a", "cores gt 9", score=5))
    for number, cores in ((1, 8), (2, 16)):
        text = with_node(text, number, values("instance_attributes", cores=cores))
    group = groups(text)["a"]
    assert (["NODE2"], ["NODE3"]) == (group.preferred, group.banned)


def test_nodes_are_matched_with_those_of_the_cluster():
    text = with_node(cib(agent("a")), 2, values("instance_attributes", standby="on"))
    plan = translate(text, ["node1", "node2", "voter"])
    assert ["voter"] == plan.groups[0].banned
    assert api.node.pause("NODE2") in plan.changes()
    assert ["node NODE3"] == [each.partition(":")[0] for each in plan.untranslated]


def test_a_capacity_that_a_node_does_not_list_is_zero():
    text = cib(agent("a", values("utilization", cpu=2)), more=properties(placement_strategy="utilization"))
    plan = translate(with_node(text, 1, values("utilization", cpu=4)))
    assert [["cpu=4"], ["cpu=0"], ["cpu=0"]] == [each.limits for each in plan.nodes.values()]
    assert {"Uses": "cpu=2"} == plan.groups[0].common


def test_reports_hide_secrets():
    text = with_node(cib(agent("a", values(password="hunter2"))), 1, values("instance_attributes", password="hunter2"))
    plan = translate(text)
    assert plan.untranslated and "hunter2" not in repr([*plan.lines(), plan.data()])


def test_fail_count_that_never_expires_gets_a_note():
    for more, noted in (({}, True), ({"failure_timeout": "60s"}, False)):
        notes = translate(cib(agent("a", values(migration_threshold=3, **more)))).notes

        assert any("failures count for ever" in each for each in notes) is noted


def test_pgsqlms_outside_a_promotable_clone_is_reported():
    (sentence,) = translate(cib(agent("db", kind="pgsqlms"))).untranslated

    assert "only in a promotable clone" in sentence
