"""The bounds that a monitor derives from a resource's observations of its service."""

from clussvc.model.monitor_messages import WARNINGS_MAX
from clussvc.monitor.handle.serving import ServingReporter


class Observed:
    def __init__(self):
        self.changes, self.now_ms = [], 0
        self.reporter = ServingReporter("app", self.changes.append, lambda: self.now_ms)

    def at(self, now_ms, problem, key="check", **bounds):
        self.now_ms = now_ms
        self.reporter.observe(key, problem, **bounds)

    def reported(self):
        return [(change.problem, change.earliest_ms, change.likely_ms, change.latest_ms) for change in self.changes]


def test_a_change_lies_between_two_observations_and_is_reported_once():
    observed = Observed()

    for now_ms, problem in ((1_000, ""), (3_000, "500"), (5_000, "503"), (7_000, ""), (9_000, "")):
        observed.at(now_ms, problem)

    assert [("500", 1_000, 3_000, 3_000), ("", 5_000, 7_000, 7_000)] == observed.reported()


def test_a_resource_can_give_its_own_bounds():
    observed = Observed()
    observed.at(900, "")

    observed.at(1_000, "commits wait", at_least_ms=400, at_most_ms=600)

    assert [("commits wait", 400, 500, 600)] == observed.reported()


def test_a_new_run_reports_its_problem_again():
    observed = Observed()
    observed.at(1_000, "500")

    observed.reporter.begin_run()
    observed.at(2_000, "500")

    assert ("500", 2_000, 2_000, 2_000) == observed.reported()[1]


def test_the_keys_are_bounded():
    observed = Observed()

    for number in range(2 * WARNINGS_MAX):
        observed.at(1_000, "500", key=str(number))

    assert WARNINGS_MAX == len(observed.changes)
