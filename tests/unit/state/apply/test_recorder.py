"""The outages that ``apply`` records. Times are seconds since the start of a test."""

from dataclasses import replace

import pytest

from clussvc.model.facts.nodes.down import HeartbeatTimeout, Withdrew
from clussvc.model.facts.nodes.outages import PowerLoss, ServiceExit
from clussvc.model.facts.outages import ClientsCutOff, DeletedInService, NodeLost, ResourceLost, StoppedToMove
from clussvc.model.facts.resources.causes import ForcedFailure, ProcessKilled
from clussvc.model.facts.resources.details import StartFailed, StaysFailed
from clussvc.model.facts.serving import CommitsWait, OwnerPaused
from clussvc.model.ids import RequestId, ResourceId
from clussvc.model.levels import LEVEL_MIN
from clussvc.model.objects.networks import Interface
from clussvc.model.outages.ledger import EMPTY_LEDGER
from clussvc.model.outages.outage import joined
from clussvc.model.resources.failures import IGNORED_FAILURE
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state import updates
from clussvc.state.apply.entry import apply
from clussvc.system import codec
from tests.unit.state.world import (
    APP,
    DISK,
    N1,
    N2,
    SITE,
    SITE_1,
    SQL,
    WEB,
    WEB_1,
    parallel_nodes,
    resource,
    three_nodes,
)

START_MS = 2_000_000
ONLINE, OFFLINE, FAILED = ResourceState.ONLINE, ResourceState.OFFLINE, ResourceState.FAILED
STARTING, STOPPING = ResourceState.ONLINE_PENDING, ResourceState.OFFLINE_PENDING
KILLED = ProcessKilled(pid=7, program="app", signal="SIGKILL")


class Cluster:
    """A configuration with its outage table."""

    def __init__(self, world):
        self.config = world.config
        self.table = {}
        self.changes = []
        self._count = 0

    def do(self, at_s, *parts):
        self._count += 1
        update = updates.Batch(updates=parts)
        at_ms = START_MS + round(1_000 * at_s)
        applied = apply(
            self.config, updates.Proposal(request=RequestId(f"r{self._count}"), proposer=N1, at_ms=at_ms, update=update)
        )
        assert applied.refusal is None
        self.config = applied.config
        self.changes += applied.service_changes
        for row in applied.outages:
            stored = next((known for known in self.rows(row.subject) if known.ended_ms is None), None)
            self.table[row.id] = joined(self.table.pop(stored.id), row) if row.continued and stored else row
            if row.withdrawn:
                del self.table[row.id]

    def report(self, at_s, states, *, node=N1, failures=(), age_s=0, runs=()):
        lines = tuple(updates.ResourceStatus(resource=key, state=state) for key, state in states.items())
        ages_ms = {} if age_s is None else dict.fromkeys(states, round(1_000 * age_s))
        report = updates.ReportStates(**self.member(node), lines=lines, failures=failures, ages_ms=ages_ms, runs=runs)
        self.do(at_s, report)

    def member(self, node):
        return {"node": node, "incarnation": self.config.nodes[node].incarnation}

    def fail(self, at_s, key, detail=KILLED, node=N1):
        self.report(at_s, {key: FAILED}, node=node, failures=(updates.ResourceFailure(resource=key, detail=detail),))

    def down(self, at_s, because):
        self.do(at_s, updates.NodeDown(**self.member(N1), voters_version=self.config.voters_version, because=because))

    def up(self, at_s):
        self.do(at_s, updates.NodeUp(**self.member(N1), boot=self.config.nodes[N1].boot + 1, attempt=1))

    def assign(self, at_s, node, group=WEB):
        self.do(
            at_s, updates.AssignGroup(group=group, epoch=self.config.groups[group].epoch, to=node, because="a test")
        )

    def report_return(self, at_s, *, began_s, because, whole_cluster=False):
        times = {
            "began_ms": START_MS + 1_000 * began_s,
            "duration_ms": 1_000 * (at_s - began_s),
            "uncertainty_ms": 5_000,
        }
        self.do(
            at_s, updates.ReportNodeOutage(**self.member(N1), **times, because=because, whole_cluster=whole_cluster)
        )

    def gap(self, at_s, cause, ago_s, ended_ago_s=None):
        ages = {"earliest_ago_ms": 1_000 * ago_s, "latest_ago_ms": 1_000 * ago_s}
        gap = updates.ServingGap(group=WEB, cause=cause, **ages, ended_ago_ms=ended_ago_s and 1_000 * ended_ago_s)
        self.do(at_s, updates.ReportServing(**self.member(N1), gaps=(gap,)))

    def rows(self, subject=WEB):
        return sorted((row for row in self.table.values() if row.subject == subject), key=lambda row: row.began_ms)

    def times(self, subject=WEB):
        """Return the earliest, estimated and latest start, and the end of each row."""
        rows = ((row.earliest_ms, row.began_ms, row.latest_ms, row.ended_ms) for row in self.rows(subject))
        return [tuple(at_ms and (at_ms - START_MS) / 1_000 for at_ms in row) for row in rows]

    def doubts(self, subject=WEB):
        """Return the periods of doubt of all rows."""
        doubts = (doubt for row in self.rows(subject) for doubt in row.doubts)
        return [tuple(round((at_ms - START_MS) / 1_000, 1) for at_ms in doubt) for doubt in doubts]


def failure(ago_s, key=SITE, detail=KILLED, count=1):
    return updates.ResourceFailure(resource=key, detail=detail, ago_ms=1_000 * ago_s, count=count)


def run(began_ago_s, ended_ago_s=None, *, has_failed=False):
    began_ago_ms, ended_ago_ms = (ago_s and 1_000 * ago_s for ago_s in (began_ago_s, ended_ago_s))
    return updates.GroupRun(
        group=WEB, began_ago_ms=began_ago_ms, ended_ago_ms=ended_ago_ms, resource=SITE, has_failed=has_failed
    )


def silence(seconds, **fields):
    return HeartbeatTimeout(node="NODE1", silent_ms=1_000 * seconds, limit_ms=1_000, **fields)


MOVE = updates.MoveGroup(group=WEB, to=N2, cause=MoveCause.ADMIN, because="a test")


@pytest.fixture
def cluster():
    made = Cluster(three_nodes())
    made.do(0, updates.OnlineGroup(group=WEB, to=None))
    made.report(1, {SITE: ONLINE})
    return made


def test_the_first_start_and_the_time_offline_are_no_outages(cluster):
    cluster.do(10, updates.OfflineGroup(group=WEB))
    cluster.report(11, {SITE: OFFLINE})

    assert [] == cluster.times()
    assert [(1_000, "in-service"), (10_000, "offline")] == [
        (change.at_ms - START_MS, change.after) for change in cluster.changes
    ]


def test_a_move_is_dated_by_its_owners(cluster):
    cluster.do(10, MOVE)
    cluster.report(14, {SITE: ResourceState.OFFLINE_PENDING}, age_s=1)
    assert not cluster.rows()[0].certain
    cluster.do(15, updates.GroupReleased(group=WEB, epoch=1, node=N1, because="a test"))
    cluster.assign(16, N2)
    cluster.report(20, {SITE: ONLINE}, node=N2, age_s=2)

    (row,) = cluster.rows()
    assert [(13, 13, 15, 18)] == cluster.times()
    assert (True, True, "NODE2") == (row.planned, StoppedToMove.occurs_in(row.cause), row.new_node)


def test_a_late_release_is_dated_by_the_end_of_the_stop(cluster):
    cluster.do(10, MOVE)
    cluster.report(11, {SITE: STOPPING})
    cluster.do(15, updates.GroupReleased(group=WEB, epoch=1, node=N1, because="a test", stopped_ago_ms=3_000))

    assert [(11, 11, 12, None)] == cluster.times()


def test_a_report_between_a_stop_and_its_late_release_does_not_date_the_stop(cluster):
    cluster.do(10, MOVE)
    cluster.report(14, {})
    cluster.do(15, updates.GroupReleased(group=WEB, epoch=1, node=N1, because="a test", stopped_ago_ms=3_000))

    assert [(10, 10, 12, None)] == cluster.times()


@pytest.mark.parametrize(("moves", "doubts"), [(True, []), (False, [(11, 15)])])
def test_a_further_resource_puts_a_restart_in_doubt_but_not_a_stop_for_a_move(moves, doubts):
    cluster = Cluster(three_nodes())
    cluster.do(0, updates.OnlineGroup(group=SQL, to=None))
    cluster.report(1, {member.id: ONLINE for member in cluster.config.resources_of(SQL)})
    if moves:
        cluster.do(10, replace(MOVE, group=SQL))
    cluster.report(11, {APP: OFFLINE, DISK: STOPPING})
    extra = ResourceId("extra")
    cluster.config = replace(
        cluster.config,
        resources={
            **cluster.config.resources,
            extra: replace(cluster.config.resources[DISK], id=extra, name=extra, persistent_state=False, state=OFFLINE),
        },
    )
    cluster.do(15, updates.OnlineResource(resource=extra))

    assert doubts == cluster.doubts(SQL)


def test_without_ages_the_bounds_are_wider(cluster):
    cluster.do(10, MOVE)
    cluster.report(14, {SITE: OFFLINE}, age_s=None)
    cluster.report(20, {SITE: ONLINE}, age_s=None)

    assert [(10, 10, 14, 20)] == cluster.times()
    assert START_MS + 14_000 == cluster.rows()[0].earliest_end_ms


def test_a_move_is_planned_until_its_start_fails(cluster):
    cluster.do(10, MOVE)
    cluster.do(11, updates.GroupReleased(group=WEB, epoch=1, node=N1, because="a test"))
    cluster.assign(11, N2)
    cluster.fail(15, SITE, StartFailed(failure="no"), N2)

    (row,) = cluster.rows()
    assert (True, START_MS + 15_000, True) == (row.planned, row.failed_ms, ResourceLost.occurs_in(row.setback))


def test_a_failure_that_a_check_found_may_have_begun_an_interval_earlier(cluster):
    cluster.fail(100, SITE, "it does not answer")
    cluster.report(101, {SITE: ONLINE})
    cluster.fail(200, SITE)

    assert [(40, 100, 100, 101), (200, 200, 200, None)] == cluster.times()


def test_a_failure_in_maintenance_mode_is_an_outage(cluster):
    cluster.do(10, updates.SetResourceWarning(resource=SITE, node=N1, key=IGNORED_FAILURE, text=KILLED))
    cluster.do(20, updates.SetResourceWarning(resource=SITE, node=N1, key=IGNORED_FAILURE, text=""))

    assert [(10, 10, 10, 20)] == cluster.times()


def test_a_resource_that_is_taken_offline_is_not_missed(cluster):
    cluster.do(2, updates.OnlineGroup(group=SQL, to=None))
    cluster.report(3, {DISK: ONLINE, APP: ONLINE})
    cluster.do(10, updates.OfflineResource(resource=APP))
    cluster.report(11, {APP: OFFLINE})

    assert [] == cluster.times(SQL)


def test_a_lost_node_is_dated_by_its_silence(cluster):
    cluster.down(100, silence(3))
    cluster.assign(100, N2)
    cluster.report(102, {SITE: ONLINE}, node=N2)
    cluster.up(200)

    assert [(96.9, 97, 98, 102)] == cluster.times()
    assert [(96.9, 97, 98, 200)] == cluster.times("1")


@pytest.mark.parametrize("because", [Withdrew(), silence(1)])
def test_a_stale_sign_of_life_does_not_move_a_recorded_loss(cluster, because):
    cluster.down(100, because)
    (before,) = cluster.rows()
    cluster.up(130)
    cluster.report_return(130, began_s=80, because=ServiceExit())

    (row,) = cluster.rows()
    assert (before.began_ms, before.latest_ms) == (row.began_ms, row.latest_ms)
    assert because == NodeLost.within(row.cause).because


def test_a_blackout_is_narrowed_by_the_sign_of_life(cluster):
    cluster.up(1_000)
    assert [(1, 1_000, 1_000, None)] == cluster.times()
    cluster.report_return(1_000, began_s=400, because=PowerLoss(), whole_cluster=True)

    assert [(399.5, 402.5, 405.8, None)] == cluster.times()
    assert [(400, 400, 405, 1_000)] == cluster.times("")


def test_a_node_that_returns_before_it_is_declared_down_is_dated_by_its_own_report(cluster):
    cluster.up(15)
    cluster.report_return(15, began_s=10, because=PowerLoss())

    assert [(12.5, 15)] == [(began_s, latest_s) for _, began_s, latest_s, _ in cluster.times()]


def test_a_loss_that_is_noticed_after_the_group_was_taken_offline_counts_until_then(cluster):
    cluster.do(99, updates.OfflineGroup(group=WEB))
    cluster.down(100, silence(3))

    assert [(96.9, 97, 98, 99)] == cluster.times()


def test_a_run_between_a_late_failure_and_a_move_is_no_downtime(cluster):
    cluster.do(12, MOVE)
    cluster.report(20, {SITE: STOPPING}, failures=(failure(10),), age_s=1, runs=(run(None, 10), run(9, 1)))

    assert [(10, 10, 10, 11), (19, 19, 20, None)] == cluster.times()
    assert [False, True] == [row.planned for row in cluster.rows()]


def test_merged_failures_are_separated_by_their_runs(cluster):
    runs = run(None, 10), run(9, 5, has_failed=True), run(4)
    cluster.report(20, {SITE: ONLINE}, failures=(failure(10, count=2),), age_s=4, runs=runs)

    assert [(10, 10, 10, 11), (15, 15, 15, 16)] == cluster.times()
    assert all(ResourceLost.occurs_in(row.cause) for row in cluster.rows())


def test_runs_that_are_reported_twice_change_nothing(cluster):
    cluster.report(20, {SITE: ONLINE}, failures=(failure(10),), age_s=9, runs=(run(None, 10), run(9)))
    rows = cluster.rows()
    cluster.report(21, {}, runs=(run(None, 11), run(10)))

    assert rows == cluster.rows()


def test_a_restart_that_left_no_trace_in_the_states_is_an_outage(cluster):
    cluster.report(20, {}, runs=(run(None, 10), run(9)))

    assert [(10, 10, 11, 11)] == cluster.times()


def test_a_run_that_is_reported_after_a_request_to_stop_ends_the_outage(cluster):
    cluster.fail(10, SITE)
    cluster.do(15, updates.OfflineGroup(group=WEB))
    cluster.report(20, {SITE: OFFLINE}, runs=(run(9, 1),))

    assert [(10, 10, 10, 11)] == cluster.times()


def test_a_release_that_overtakes_a_failure_is_dated_by_its_runs(cluster):
    cluster.do(12, MOVE)
    runs = (run(None, 5, has_failed=True),)
    cluster.do(15, updates.GroupReleased(group=WEB, epoch=1, node=N1, because="a test", runs=runs))
    assert [(10, 10, 15, None)] == cluster.times()
    cluster.report(20, {}, failures=(failure(10),))

    (row,) = cluster.rows()
    assert (False, KILLED) == (row.planned, row.cause.detail)


def test_without_runs_a_release_that_overtakes_the_reports_may_hide_a_failure(cluster):
    cluster.config = replace(cluster.config, level=LEVEL_MIN)
    cluster.do(5, MOVE)
    cluster.do(6, updates.GroupReleased(group=WEB, epoch=1, node=N1, because="a test"))

    assert [(1, 5, 6, None)] == cluster.times()


def test_without_runs_a_release_that_overtakes_the_reports_leaves_the_start_in_doubt(cluster):
    cluster.config = replace(cluster.config, level=LEVEL_MIN)
    cluster.fail(10, SITE)
    cluster.report(11, {SITE: STARTING})
    cluster.do(12, MOVE)
    cluster.do(15, updates.GroupReleased(group=WEB, epoch=1, node=N1, because="a test"))

    assert [(11, 15)] == cluster.doubts()


@pytest.mark.parametrize(("level", "doubts"), [(LEVEL_MIN, [(11, 15)]), (LEVEL_MIN + 1, [])])
def test_only_without_runs_is_an_interrupted_start_in_doubt(cluster, level, doubts):
    cluster.config = replace(cluster.config, level=level)
    cluster.fail(10, SITE)
    cluster.report(11, {SITE: STARTING}, age_s=None)
    cluster.do(12, MOVE)
    cluster.report(15, {SITE: STOPPING}, age_s=None)

    assert doubts == cluster.doubts()


def test_without_runs_the_time_since_a_late_failure_is_in_doubt(cluster):
    cluster.config = replace(cluster.config, level=LEVEL_MIN)
    cluster.report(20, {SITE: STARTING}, failures=(failure(10),), age_s=None)

    assert [(10, 20)] == cluster.doubts()


def test_a_first_start_on_a_lost_owner_may_have_had_an_outage_without_downtime():
    cluster = Cluster(three_nodes())
    cluster.do(0, updates.OnlineGroup(group=WEB, to=None))
    cluster.report(1, {SITE: STARTING})
    cluster.do(9, updates.OfflineGroup(group=WEB))
    cluster.down(10, silence(3))

    assert [(6.9, 9, 9, 9)] == cluster.times()
    assert not cluster.rows()[0].certain


def test_a_late_failure_is_recorded_before_the_loss_that_ended_a_first_start():
    cluster = Cluster(three_nodes())
    cluster.do(0, updates.OnlineGroup(group=WEB, to=None))
    cluster.report(1, {SITE: STARTING})
    cluster.down(10, silence(3))
    cluster.up(11)
    cluster.report(12, {}, failures=(failure(8),))

    assert [(4, 6.9, 6.9, 6.9), (6.9, 7, 8, None)] == cluster.times()


def test_a_group_that_is_wanted_again_while_it_stops_is_restarted(cluster):
    cluster.do(10, updates.OfflineGroup(group=WEB))
    cluster.report(11, {SITE: STOPPING})
    cluster.do(12, updates.OnlineGroup(group=WEB, to=None))
    cluster.report(14, {SITE: STARTING})
    cluster.report(15, {SITE: ONLINE})

    assert [(12, 12, 14, 15)] == cluster.times()


def test_a_report_of_a_late_failure_confirms_nothing_after_it(cluster):
    cluster.report(20, {SITE: ONLINE}, failures=(failure(10),), age_s=9)
    cluster.down(30, Withdrew())

    assert [(10, 10, 10, 11), (11, 30, 30, None)] == cluster.times()


def test_a_failure_that_is_reported_after_the_deletion_of_its_resource_counts(cluster):
    cluster.do(12, updates.OfflineGroup(group=WEB))
    cluster.report(13, {SITE: OFFLINE})
    cluster.do(14, updates.DeleteResource(resource=SITE), updates.DeleteGroup(group=WEB))
    cluster.report(20, {}, failures=(failure(10),))

    assert [(10, 10, 12, 12)] == cluster.times()


def test_a_gap_and_a_run_that_are_reported_after_the_deletion_of_their_group_count(cluster):
    cluster.fail(10, SITE)
    cluster.do(15, updates.OfflineGroup(group=WEB))
    cluster.report(16, {SITE: OFFLINE})
    cluster.do(17, updates.DeleteResource(resource=SITE), updates.DeleteGroup(group=WEB))
    cluster.gap(20, OwnerPaused(node="NODE1"), 16, 14)
    cluster.report(20, {}, runs=(run(8, 4),))

    assert [(4, 4, 4, 6), (10, 10, 10, 15)] == cluster.times()
    assert [(12, 15)] == cluster.doubts()


def test_an_outage_becomes_certain_if_a_resource_stays_failed_after_a_forced_failure(cluster):
    line = updates.ResourceStatus(resource=SITE, state=FAILED, detail=StaysFailed(failure=ForcedFailure(), decision=""))
    cluster.do(
        10, updates.ReportStates(**cluster.member(N1), lines=(line,), failures=(failure(0, SITE, ForcedFailure()),))
    )

    assert [(10, 10, 10.08, None)] == cluster.times()
    assert cluster.rows()[0].certain


def test_overlapping_causes_make_one_outage(cluster):
    cluster.gap(10, CommitsWait(replicas=()), 1)
    cluster.fail(12, SITE)
    cluster.report(14, {SITE: ONLINE})
    cluster.gap(17, CommitsWait(replicas=()), 8, 1)
    cluster.gap(18, CommitsWait(replicas=()), 9, 2)

    assert [(9, 9, 9, 16)] == cluster.times()


def test_a_wait_of_commits_is_planned_only_if_the_node_of_the_replica_is_paused(cluster):
    cluster.gap(10, CommitsWait(replicas=("NODE2",)), 2, 1)
    cluster.do(11, updates.PauseNode(node=N2))
    cluster.gap(20, CommitsWait(replicas=("NODE2",)), 2, 1)
    cluster.gap(30, CommitsWait(replicas=("NODE2", "NODE3")), 2, 1)

    assert [False, True, False] == [row.planned for row in cluster.rows()]


def test_a_finished_gap_is_placed_among_later_outages(cluster):
    cluster.fail(20, SITE)
    cluster.report(21, {SITE: ONLINE})
    cluster.gap(30, OwnerPaused(node="NODE1"), 20, 18)
    cluster.gap(30, OwnerPaused(node="NODE1"), 11, 10)

    assert [(10, 10, 10, 12), (19, 19, 19, 21)] == cluster.times()


def test_an_owner_without_the_network_of_its_address_is_down(cluster):
    private = {"Address": "192.0.2.77", "SubnetMask": "255.255.255.0", "Network": cluster.config.all_networks[0].name}
    cluster.do(
        2, replace(resource("ip", WEB), type="IP Address", private=private), updates.OnlineGroup(group=WEB, to=None)
    )
    cluster.report(3, {"ip": ONLINE})
    cluster.do(
        10,
        updates.ReportInterfaces(
            **cluster.member(N1), interfaces=(Interface(position=0, address="192.0.2.1", trouble="no carrier"),)
        ),
    )
    cluster.do(
        25,
        updates.ReportInterfaces(
            **cluster.member(N1), interfaces=(Interface(position=0, address="192.0.2.1"),), restored_ms=5_000
        ),
    )

    assert [(10, 10, 10, 20)] == cluster.times()
    assert ClientsCutOff.occurs_in(cluster.rows()[0].cause)


def test_an_undone_deletion_is_an_outage(cluster):
    cluster.do(10, updates.OfflineGroup(group=WEB))
    cluster.report(11, {SITE: OFFLINE})
    cluster.do(12, updates.DeleteResource(resource=SITE), updates.DeleteGroup(group=WEB))
    creation = updates.CreateGroup(group="web2", name="WEB"), resource("site2", "web2")
    cluster.do(30, updates.RecordUndo(event=1), *creation, updates.OnlineGroup(group="web2", to=None))

    assert [(10, 10, 10, None)] == cluster.times("web2")
    assert DeletedInService.occurs_in(cluster.rows("web2")[0].cause)


@pytest.mark.parametrize(("throughout", "ends"), [(True, []), (False, [150])])
def test_an_instance_that_ran_without_quorum_is_corrected(throughout, ends):
    cluster = Cluster(parallel_nodes())
    cluster.do(0, updates.OnlineGroup(group=WEB, to=None))
    cluster.report(1, {SITE_1: ONLINE})
    cluster.down(100, silence(1))
    assert [WEB] == [row.parent for row in cluster.rows(WEB_1)]
    cluster.up(200)
    cluster.do(200, updates.ReportAutonomousRun(group=WEB_1, node=N1, throughout=throughout, online_ms=50_000))

    assert ends == [times[-1] for times in cluster.times(WEB_1)]


def test_an_open_outage_survives_a_snapshot(cluster):
    cluster.fail(10, SITE)
    restored = codec.decode_config(codec.encode_config(cluster.config))

    assert cluster.config.outages == restored.outages
    assert ResourceLost.occurs_in(restored.outages.groups[WEB].outages[0].cause)


def test_level_4_stores_no_ledger_and_continues_the_open_row(cluster):
    cluster.config = replace(cluster.config, level=LEVEL_MIN)
    cluster.fail(10, SITE)
    image = codec.encode_config(cluster.config)
    assert codec.encode_config(replace(cluster.config, outages=EMPTY_LEDGER)) == image
    cluster.config = codec.decode_config(image)
    cluster.report(20, {SITE: ONLINE}, age_s=None)

    assert [(10, 10, 10, 20)] == cluster.times()
    assert ResourceLost.occurs_in(cluster.rows()[0].cause)
