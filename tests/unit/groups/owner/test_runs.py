"""The runs that an owner reports because its states hide them."""

import pytest

from clussvc.groups.owner.runs import RUNS_PER_GROUP_MAX, GroupRuns
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.states import ResourceState

WEB = "web"


class Owner:
    """The owner of one group."""

    def __init__(self):
        self.runs = GroupRuns()
        self.wanted = {"site": LocalResource(epoch=1, online_ticket=0, fail_ticket=0)}

    def start(self, at_ms):
        local = self.wanted["site"]
        local.state, local.started_ms, local.stopped_ms = ResourceState.ONLINE, at_ms, None
        self.runs.follow(WEB, self.wanted, at_ms, has_started=True)

    def stop(self, at_ms):
        local = self.wanted["site"]
        local.state, local.stopped_ms = ResourceState.OFFLINE_PENDING, at_ms
        self.runs.follow(WEB, self.wanted, at_ms, has_started=False)

    def ages(self, now_ms, until_ms=None):
        runs = self.runs.unreported(now_ms, changed={WEB}, until_ms=until_ms)
        return [(run.began_ago_ms, run.ended_ago_ms) for run in runs]


@pytest.fixture
def owner():
    made = Owner()
    made.start(1_000)
    return made


def test_changes_that_are_reported_in_time_need_no_runs(owner):
    assert [] == owner.ages(1_001)
    owner.runs.settle([WEB], 1_001)
    owner.stop(5_000)

    assert [] == owner.ages(5_001)


def test_a_run_that_the_log_has_missed_is_reported_after_the_group_has_left(owner):
    owner.stop(2_000)
    owner.runs.drop(WEB)

    assert owner.runs.has_hidden(3_000)
    assert [(2_000, 1_000)] == owner.ages(3_000)
    owner.runs.settle([WEB], 3_000)
    assert not owner.runs.has_hidden(3_000)


def test_a_restart_is_reported_without_the_start_that_the_log_has(owner):
    owner.runs.settle([WEB], 1_001)
    owner.stop(2_000)
    owner.start(2_500)

    assert [(None, 1_000), (500, None)] == owner.ages(3_000)


def test_runs_do_not_overtake_a_waiting_failure(owner):
    owner.stop(2_000)
    owner.start(2_500)

    assert [(2_000, None)] == owner.ages(3_000, until_ms=2_000)


def test_a_resource_that_becomes_wanted_does_not_end_the_run(owner):
    owner.runs.settle([WEB], 1_001)
    owner.wanted["extra"] = LocalResource(epoch=1, online_ticket=0, fail_ticket=0, stopped_ms=500)
    owner.runs.follow(WEB, owner.wanted, 2_000, has_started=False)

    assert [] == owner.ages(3_000)


def test_the_number_of_runs_is_bounded(owner):
    for at_ms in range(2_000, 50_000, 1_000):
        owner.stop(at_ms)
        owner.start(at_ms + 500)

    assert RUNS_PER_GROUP_MAX == len(owner.ages(50_000))
