"""How status, explanations and simulations show a FailoverDelay."""

from dataclasses import replace

from clussvc.diagnostics.explain.placement import explain_group
from clussvc.groups.planning.planner import plan
from clussvc.groups.reporting.status import group_summary
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import AUTOMATIC_DELAY, Group
from clussvc.model.objects.nodes import Node
from tests.unit.groups.samples import BUILT_IN_TYPES

NODE = {"addresses": ("192.0.2.1",), "port": 1, "up": True, "voter": True, "joining": False}
NODES = {each: Node(id=each, name=f"N{each}", **NODE) for each in (1, 2, 3)}
SQL = Group(id="sql", name="SQL", owner=1, epoch=1, released=False, failover_delay_s=20)


def config(group=SQL, nodes=NODES):
    return Config(cluster="c", name="C", types=BUILT_IN_TYPES, level=LEVEL_MAX, nodes=nodes, groups={"sql": group})


def test_status_and_the_late_move_name_the_wait():
    group = replace(SQL, released=True, awaits_owner=True, released_because="N1 went down")
    waiting = config(group, NODES | {1: replace(NODES[1], up=False)})

    assert "N1 went down; it waits up to 20 s for N1 to return" in group_summary(waiting, group).because
    assert plan(waiting, now_ms=0, down_ms={1: 19_999}).updates == ()
    (assignment,) = plan(waiting, now_ms=0, down_ms={1: 20_000}).updates
    assert assignment.because.endswith("it has waited 20 s for N1 (FailoverDelay)")


def test_the_explanation_gives_the_current_value_of_auto():
    measured = config(replace(SQL, failover_delay_s=AUTOMATIC_DELAY, start_ms=5_200))

    assert "Failover delay: 5.2 s" in " ".join(explain_group(measured, "sql", now_ms=0).policies)
