"""Outages and availability, from histories of a few events. Times are in seconds."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.history.patterns import diagnose
from clussvc.migrations.history.event_index import EventIndex
from clussvc.migrations.history.sentences import STOPPED_EARLIER, UNWANTED, group_left
from clussvc.model.facts.changes.audit import UndoOf
from clussvc.model.records import GAP, Author, Record
from tests.unit.migrations.history.events import (
    BACK,
    POWER_LOSS,
    accounts,
    described,
    figures,
    history,
    web,
    with_facts,
    with_times,
)


@pytest.mark.parametrize(
    ("events", "downtime"),
    [
        ([*BACK, (500, "node.outage", "A", POWER_LOSS)], "6.6 min"),
        (BACK, "at least 1 s"),
        (
            [
                (500, "node.up", "B"),
                (500, "cluster.outage", "C", with_times("quorum was lost", 60_000, 0), "B"),
                (501, "node.down", "A", "no heartbeat for 1000 ms"),
                (502, "resource.online", "App", "", "B"),
            ],
            "62 s",
        ),
        ([(50, "resource.failed", "App", "is_alive returned false"), (51, "resource.online", "App")], "at least 1 s"),
        ([(50, "resource.failed", "App", "it was ended by SIGKILL"), (51, "resource.online", "App")], "1 s"),
    ],
    ids=["power loss", "no report", "the owner never returns", "hung server", "dead server"],
)
def test_the_downtime_says_how_certain_it_is(events, downtime):
    assert f"WEB was down for {downtime}." in described(history(*events))


def test_availability_separates_planned_unplanned_and_offline_time():
    move = [(600, "group.moving", "WEB"), (601, "resource.offline", "App"), (609, "resource.online", "App")]
    entries = history(*BACK, (500, "node.outage", "A", POWER_LOSS), *move, (910, "group.wanted_offline", "WEB"))
    found = figures(entries)
    assert (found.covered_ms, found.offline_ms, found.outages) == (1_000_000, 100_000, 2)
    assert (found.unplanned_ms, found.planned_ms, found.longest_ms) == (401_000, 9_000, 401_000)
    assert (found.percent, found.uncertainty_ms) == (pytest.approx(100 * 490 / 900), 5_000)
    assert figures(entries, period=(200_000, 300_000)).percent == 0


def test_a_move_that_fails_becomes_unplanned():
    move = [(600, "group.moving", "WEB"), (601, "resource.offline", "App"), (602, "resource.failed", "App")]
    found = figures(history(*move))
    assert (found.planned_ms, found.unplanned_ms, found.down_now) == (2_000, 408_000, True)


def test_time_without_quorum_is_assumed_to_be_downtime():
    found = figures(history(), isolated_ms=910_000)
    assert (found.percent, found.outages, found.down_now, found.unconfirmed_ms) == (90, 1, True, 100_000)
    assert figures(history((500, "group.wanted_offline", "WEB")), isolated_ms=910_000).percent == 100


def test_missed_events_are_not_counted_as_uptime():
    entries = history((910, GAP, "C"))
    assert figures(entries, web(entries, is_settled=True)).covered_ms == 100_000


def test_diagnose_ignores_failures_that_were_requested():
    def failures(because):
        return with_facts(history(*((at, "resource.failed", "App", because) for at in (20, 30, 40))))

    assert not list(diagnose(failures("an administrator forced it to fail"), []))
    assert "App fails repeatedly" in next(diagnose(failures("is_alive returned false"), [])).sentence


def test_a_killed_service_gives_a_lower_bound_and_no_second_start_time():
    exited = (100, "node.down", "A", "the service on A exited, and its resource monitors have terminated all resources")
    report = (500, "node.outage", "A", with_times("its service exited", 404_000, 5_000))
    entries = history(exited, (101, "resource.online", "App", "", "B"), (500, "node.up", "A"), report)
    sentences = described(entries)
    assert "WEB was down for at least 1 s." in sentences and figures(entries).at_least
    assert "After its return, A reported that its service exited." in sentences


def test_a_move_to_a_node_that_had_already_failed_is_unplanned():
    move = [(103, "group.moving", "WEB"), (103, "resource.offline", "App"), (103, "group.moved", "WEB", "", "B")]
    entries = history(*move, (106, "node.down", "B", "no heartbeat for 6000 ms"), (107, "resource.online", "App"))
    (account,) = accounts(entries)
    assert (103_000, "B") == (account.outage.failed_ms, account.outage.setback.node)
    assert figures(entries).unplanned_ms == 4_000


@pytest.mark.parametrize(
    ("before", "because", "down_ms"),
    [([], UndoOf(change=5), 8_000), ([], "", 0), ([(50, "group.wanted_offline", "WEB")], UndoOf(change=5), 0)],
    ids=["undone", "created anew", "it was offline"],
)
def test_the_deletion_of_a_running_group_is_an_outage_if_it_is_undone(before, because, down_ms):
    deleted = [(100, "resource.deleted", "App"), (100, "group.deleted", "WEB")]
    events = history(*before, *deleted, (107, "group.created", "WEB", because), (108, "resource.online", "App"))
    found = figures([replace(each, record=replace(each.record, author=Author(who="root"))) for each in events])
    assert (found.unplanned_ms, found.down_now) == (down_ms, False)


@pytest.mark.parametrize(
    "because", [f"no heartbeat for 1000 ms{STOPPED_EARLIER}", "its service was restarted 1000 ms ago"]
)
def test_a_time_that_counts_from_after_the_loss_does_not_date_it(because):
    down = (105, "node.down", "A", because)
    (unreported,) = EventIndex(history(down)).history("WEB", ["App"]).outages
    entries = history(down, *BACK, (500, "node.outage", "A", POWER_LOSS))
    (reported,) = EventIndex(entries).history("WEB", ["App"]).outages
    assert (unreported.onset.at_least, reported.began_ms) == (True, 100_000)


def test_any_node_that_lost_quorum_can_date_the_loss_of_the_owner():
    entries = history(
        (500, "node.up", "B"),
        (500, "cluster.outage", "C", with_times("quorum was lost", 60_000, 0), "B"),
        (500, "node.up", "D"),
        (500, "node.outage", "D", with_times("quorum was lost: A had not answered for 2.0 s", 60_000, 0)),
        (501, "node.down", "A", "no heartbeat for 1000 ms"),
    )
    (outage,) = EventIndex(entries).history("WEB", ["App"]).outages
    assert (outage.began_ms, outage.onset.uncertainty_ms) == (438_000, 2_000)


@pytest.mark.parametrize(
    ("late_s", "began_s", "planned"),
    [(7, 96, False), (1, 100, True), (60, 100, True)],
    ids=["before the move", "during the move", "before the previous outage ended"],
)
def test_a_failure_that_the_former_owner_reports_late_dates_the_outage(late_s, began_s, planned):
    entries = history(
        (50, "resource.failed", "App"),
        (51, "resource.online", "App"),
        (100, "group.moving", "WEB"),
        (101, "group.released", "WEB"),
        (101, "group.moved", "WEB", "", "B"),
        (102, "resource.online", "App", "", "B"),
        (103, "resource.failed", "App", f"its process ended; reported {late_s} s later"),
    )
    _, outage = EventIndex(entries).history("WEB", ["App"]).outages
    assert (outage.began_ms, outage.ended_ms, outage.planned) == (1_000 * began_s, 102_000, planned)
    assert outage.onset.uncertainty_ms == 1_000 * (100 - began_s)


@pytest.mark.parametrize(("late_s", "began_s"), [(20, 81), (1, 100)])
def test_a_failure_that_the_readmitted_owner_reports_late_dates_the_outage(late_s, began_s):
    entries = history(
        (100, "node.up", "A"),
        (100, "group.placed", "WEB"),
        (101, "resource.failed", "App", f"its process ended; reported {late_s} s later"),
        (102, "resource.online", "App"),
    )
    [outage] = EventIndex(entries).history("WEB", ["App"]).outages
    assert (outage.began_ms, outage.ended_ms) == (1_000 * began_s, 102_000)


def test_a_command_that_is_committed_late_does_not_end_the_service_before_it_began():
    *entries, command = history((11, "group.wanted_offline", "WEB"))
    index = EventIndex([*entries, replace(command, at_ms=8_000)])
    assert index.history("WEB", ["App"]).switched_ms == [10_000, 10_000]


@pytest.mark.parametrize("request_", [("group.wanted_offline", "WEB"), ("resource.wanted_offline", "App")])
@pytest.mark.parametrize("late", [["failed"], ["failed", "online"], ["online"], ["online", "offline"]], ids="+".join)
def test_reports_that_follow_a_request_to_stop_are_neither_service_nor_outage(request_, late):
    found = figures(history((100, *request_), *((101, f"resource.{state}", "App") for state in late)))
    assert (found.outages, found.offline_ms) == (0, 910_000)


@pytest.mark.parametrize("request_", [("group.wanted_offline", "WEB"), ("resource.wanted_offline", "App")])
@pytest.mark.parametrize("end", [(102, "resource.offline"), (102, "resource.failed"), (300, "resource.offline")])
def test_a_start_that_completes_after_a_request_to_stop_is_followed_by_no_outage(request_, end):
    late = [(101, "resource.online", "App"), (101, "group.online", "WEB", UNWANTED), (*end, "App")]
    found = figures(history((100, *request_), *late))
    assert (found.outages, found.offline_ms) == (0, 910_000)


def test_the_loss_of_an_owner_does_not_count_while_the_group_is_taken_offline():
    requests = [(200, "group.wanted_offline", "WEB"), (300, "group.wanted_online", "WEB")]
    entries = history((90, "resource.failed", "Disk"), *requests, *BACK, (500, "node.outage", "A", POWER_LOSS))
    outages = EventIndex(entries).history("WEB", ["App", "Disk"]).outages
    assert [(each.began_ms, each.ended_ms) for each in outages] == [(90_000, 200_000), (300_000, 501_000)]


def test_a_failure_that_is_reported_late_counts_before_and_after_a_time_offline():
    requests = [(200, "group.wanted_offline", "WEB"), (210, "group.wanted_online", "WEB")]
    late = [(220, "resource.failed", "App", "reported 30 s later"), (221, "resource.online", "App")]
    found = figures(history(*requests, *late))
    assert (found.outages, found.unplanned_ms, found.offline_ms) == (2, 21_000, 10_000)


def test_dependents_that_only_the_message_names_are_taken_offline_without_an_outage():
    entries = history(
        (10, "resource.online", "Disk"),
        (
            100,
            "resource.wanted_offline",
            "Disk",
            "Resource Disk was requested to go offline, with its dependents (App).",
        ),
        (101, "resource.offline", "App"),
        (102, "resource.offline", "Disk"),
    )
    assert not EventIndex(entries).history("WEB", ["App", "Disk"]).outages


@pytest.mark.parametrize(
    "start",
    [
        [(200, "group.wanted_online", "WEB"), (200, "resource.online", "App")],
        [(200, "resource.wanted_online", "App"), (200, "resource.online", "App")],
        [(200, "resource.online", "App"), (200, "group.online", "WEB")],
    ],
    ids=["group", "resource", "PersistentState"],
)
def test_outages_count_again_after_the_next_start(start):
    restart = [(300, "resource.offline", "App"), (305, "resource.online", "App")]
    found = figures(history((100, "group.wanted_offline", "WEB"), *start, *restart))
    assert (found.outages, found.unplanned_ms, found.offline_ms) == (1, 5_000, 100_000)


@pytest.mark.parametrize(("reports", "outages"), [([], 1), ([(50, "resource.offline", "App")], 0)])
def test_a_withdrawn_stop_that_the_owner_never_confirmed_does_not_hide_its_loss(reports, outages):
    requests = [(50, "group.wanted_offline", "WEB"), *reports, (51, "group.wanted_online", "WEB")]
    assert outages == figures(history(*requests, (60, "node.down", "A"), *BACK)).outages


@pytest.mark.parametrize("end", [("nlb.health", "Farm", "the health of the farm is ok"), ("resource.online", "App")])
def test_a_farm_is_down_while_no_host_accepts_clients(end):
    entries = history((100, "nlb.health", "Farm", "the health of the farm is failed"), (120, *end))
    farm = web(entries, id="farm", name="Farm", resources=("Farm",), is_parallel=True)
    found = figures(entries, farm, web(entries, parent="farm"))
    assert (found.outages, found.unplanned_ms) == (1, 20_000)


def test_an_outage_that_the_configuration_contradicts_does_not_last():
    entries = history((100, "resource.failed", "App"))
    assert not figures(entries, web(entries, is_settled=True)).down_now


RENAME = (200, "resource.renamed", "Shop", "The resource App was renamed to Shop.")
DELETION = (200, "resource.deleted", "App", "Resource App was deleted from group WEB.")
MOVE = (200, "resource.moved", "App", "Moved from group WEB to group DB: App.")
FAILURES = [(300, "resource.online", "App"), (310, "resource.failed", "App"), (311, "resource.online", "App")]


@pytest.mark.parametrize(
    ("later", "resources"), [([RENAME], ("Shop",)), ([DELETION, *FAILURES], ()), ([MOVE, *FAILURES], ())]
)
def test_an_outage_stays_with_its_group_whatever_happens_to_the_resource(later, resources):
    entries = history((100, "resource.failed", "App"), (101, "resource.online", "App"), *later)
    assert [100_000] == [account.outage.began_ms for account in accounts(entries, resources=resources)]


def test_a_group_ignores_the_next_holder_of_its_former_name():
    rename = (50, "group.renamed", "OLD", "The group WEB was renamed to OLD.")
    namesake = [(60, "group.created", "WEB"), (60, "group.placed", "WEB", "", "B")]
    entries = history(rename, *namesake, (100, "resource.failed", "App"), (101, "resource.online", "App"))
    assert 1 == len(accounts(entries, name="OLD"))


@pytest.mark.parametrize("signature", ["bob", "bob: old (bob)", "bob undid change 4"])
def test_the_author_is_not_part_of_the_name_of_the_group(signature):
    message = f"Resource r was deleted from group SQL (bobs) ({signature})."
    record = Record(name="resource.deleted", message=message, kind="resource", object="r", author=Author(who="bob"))
    assert "SQL (bobs)" == group_left(record)
