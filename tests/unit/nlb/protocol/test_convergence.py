"""The convergence machine, with several real hosts on a simulated wire that delivers every frame immediately."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.ids import HostId
from clussvc.nlb.bucket_map import BUCKETS_LARGE, bucket_counts
from clussvc.nlb.config.parameters import HostParameters, RuleNumber
from clussvc.nlb.config.port_rule import RuleScope, parse_rules
from clussvc.nlb.protocol.convergence import Convergence
from clussvc.nlb.protocol.heartbeat import FrameRefusal, TeamWord
from clussvc.nlb.protocol.messages import (
    ClientTrafficSeen,
    ConnectionsReported,
    Control,
    HeartbeatReceived,
    HeartbeatRefused,
    HostsOnline,
    HostStatus,
    LinkChanged,
    NlbTick,
    NodesUp,
    ParametersChanged,
    ProbesAnswered,
    QuorumChanged,
    ResourcesOnline,
    RuleState,
    TeamChanged,
)
from tests.unit.nlb.protocol.wire import RULES, Wire, settled


def test_hosts_listen_for_the_detection_time_and_then_share() -> None:
    wire = Wire(1, 2, 3)
    wire.run(400)
    assert not any(table.active for table in wire.tables.values())

    wire.run(200)
    assert {number: wire.owned(number) for number in (1, 2, 3)} == {1: 20, 2: 20, 3: 20}
    assert wire.states() == {1: "converged as DEFAULT", 2: "converged", 3: "converged"}
    assert wire.messages(29) == ["Host 1 converged as DEFAULT host with hosts 2, 3 as part of the cluster."]


def test_joining_host_gets_its_share_immediately() -> None:
    wire = settled(1, 2)
    before = wire.tables[1].slots[1].owners
    wire.add(3)
    wire.run(50)

    after = wire.tables[1].slots[1].owners
    assert wire.state(3) == "converged"
    assert bucket_counts(after) == {1: 20, 2: 20, 3: 20}
    assert all(new in (old, 3) for old, new in zip(before, after, strict=True))


def test_silent_death_is_handled_after_the_detection_time() -> None:
    """Only the dead host's clients wait, for a little over half a second."""
    wire = settled(1, 2, 3)
    before = wire.tables[1].slots[1].owners
    wire.remove(3)
    wire.run(390)
    assert wire.tables[1].slots[1].owners == before

    wire.run(200)
    after = wire.tables[1].slots[1].owners
    assert bucket_counts(after) == {1: 30, 2: 30}
    assert all(new == old or old == 3 for old, new in zip(before, after, strict=True))


def test_node_declared_down_is_handled_immediately() -> None:
    wire = settled(1, 2, 3)
    wire.remove(3)
    for number in (1, 2):
        wire.send(number, NodesUp(hosts=frozenset({HostId(1), HostId(2)})))
    wire.run(10)

    assert {number: wire.owned(number) for number in (1, 2)} == {1: 30, 2: 30}


def test_stopping_host_announces_that_it_leaves() -> None:
    wire = settled(1, 2)
    assert wire.control(2, Control.STOP) is HostStatus.OK
    wire.run(10)

    assert (wire.owned(1), wire.tables[2].active, wire.state(2)) == (60, False, "stopped")
    assert wire.control(2, Control.STOP) is HostStatus.ALREADY
    assert wire.control(2, Control.START) is HostStatus.OK
    wire.run(100)
    assert wire.owned(2) == 30


def test_host_takes_no_traffic_without_quorum_and_rejoins_with_it() -> None:
    wire = settled(1, 2)
    wire.send(1, QuorumChanged(held=False))
    wire.run(10)
    assert (wire.tables[1].active, wire.owned(2), wire.state(1)) == (False, 60, "stopped")

    wire.send(1, QuorumChanged(held=True))
    wire.run(100)
    assert (wire.owned(1), wire.owned(2), wire.state(1)) == (30, 30, "converged as DEFAULT")


def test_host_takes_no_traffic_without_a_link() -> None:
    wire = settled(1, 2)
    wire.send(2, LinkChanged(up=False))

    assert (wire.tables[2].active, wire.state(2)) == (False, "media disconnected")


def test_suspended_host_refuses_all_commands_but_resume() -> None:
    wire = settled(1)
    assert wire.control(1, Control.SUSPEND) is HostStatus.OK
    assert [wire.control(1, what) for what in (Control.START, Control.STOP, Control.SUSPEND)] == [
        HostStatus.SUSPENDED, HostStatus.SUSPENDED, HostStatus.ALREADY,
    ]  # fmt: skip
    assert wire.control(1, Control.RESUME) is HostStatus.OK
    assert wire.state(1) == "stopped"
    assert wire.control(1, Control.RESUME) is HostStatus.ALREADY


def test_draining_waits_for_connections() -> None:
    """The host accepts no new clients, even as default host, and stops when its last connection has closed."""
    wire = settled(1, 2)
    held = (0, 0b101, 0, 0)
    wire.send(1, ConnectionsReported(number=wire.tables[1].number, total=2, buckets=held))
    assert wire.control(1, Control.DRAINSTOP) is HostStatus.OK
    wire.run(50)
    assert (wire.state(1), wire.owned(1), wire.owned(2), wire.owned(2, slot=3)) == ("draining", 0, 60, 60)
    assert wire.control(1, Control.DRAINSTOP) is HostStatus.ALREADY

    wire.send(1, ConnectionsReported(number=wire.tables[1].number, total=2, buckets=held))
    wire.run(200)
    assert wire.tables[1].slots[1].kept == 0b101
    assert wire.tables[2].slots[1].dirty == 0b101
    assert wire.state(1) == "draining"

    wire.send(1, ConnectionsReported(number=wire.tables[1].number, total=0, buckets=(0, 0, 0, 0)))
    wire.run(50)
    assert (wire.state(1), wire.tables[2].slots[1].dirty) == ("stopped", 0)


def test_start_interrupts_a_drainstop() -> None:
    wire = settled(1, 2)
    wire.control(2, Control.DRAINSTOP)
    wire.run(50)

    assert wire.control(2, Control.START) is HostStatus.DRAIN_STOP
    wire.run(50)
    assert wire.owned(2) == 30
    assert wire.messages(45) == ["Draining of connections on host 2 was interrupted by start."]


def test_rules_are_drained_and_disabled_individually_per_host() -> None:
    wire = settled(1, 2)
    scope = RuleScope(port=80)
    wire.set_rules(1, RuleState.DRAINING, scope)
    wire.run(50)
    assert (wire.owned(1), wire.owned(2), wire.owned(1, slot=2)) == (0, 60, 30)
    assert wire.passing(1) == "draining"

    wire.set_rules(1, RuleState.DISABLED, scope)
    assert wire.passing(1) == "disabled"
    wire.set_rules(1, RuleState.ENABLED, RuleScope())
    wire.run(50)
    assert wire.owned(1) == 30


def test_a_rule_is_drained_while_its_resource_is_not_online() -> None:
    """The resource name is case-insensitive, and the share returns when the resource is online again."""
    wire = settled(1, 2)
    wire.send(2, ResourcesOnline(names=frozenset()))
    wire.run(50)
    assert (wire.owned(2, slot=2), wire.owned(1, slot=2), wire.owned(2)) == (0, 60, 30)

    wire.send(2, ResourcesOnline(names=frozenset({"Web"})))
    wire.run(50)
    assert wire.owned(2, slot=2) == 30


def test_rule_is_drained_while_its_probe_fails() -> None:
    """Only that rule on that host is affected, and its share returns afterwards."""
    rules, _ = parse_rules(["All 80 TCP Multiple", "All 443 TCP Multiple probe=tcp"])
    wire = Wire(1, 2, rules=rules)
    wire.run(600)
    assert (wire.owned(1, slot=1), wire.owned(2, slot=1), wire.owned(2, slot=0)) == (0, 0, 30)
    for number in (1, 2):
        wire.send(number, ProbesAnswered(titles=frozenset({"All 443-443 TCP"})))
    wire.run(50)
    assert (wire.owned(1, slot=1), wire.owned(2, slot=1)) == (30, 30)
    wire.send(2, ProbesAnswered(titles=frozenset()))
    wire.run(50)
    assert (wire.owned(2, slot=1), wire.owned(1, slot=1), wire.owned(2, slot=0)) == (0, 60, 30)


def with_log(*numbers: int) -> Wire:
    """Return converged hosts that the cluster configuration shows as up and online."""
    wire = settled(*numbers)
    everybody = frozenset(map(HostId, numbers))
    for number in numbers:
        wire.send(number, NodesUp(hosts=everybody))
        wire.send(number, HostsOnline(hosts=everybody))
    return wire


def test_isolated_host_leaves_instead_of_taking_all_buckets() -> None:
    """The host waits for one more detection time and leaves. It rejoins when it receives heartbeats again."""
    wire = with_log(1, 2, 3)
    wire.lost = lambda sender, receiver, heartbeat: receiver == 1
    wire.run(900)
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (20, 20, 20)
    assert "no client traffic, and no heartbeats from hosts 2, 3" in wire.hosts[1].view(wire.now_ms).because
    wire.run(200)
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (0, 30, 30)
    assert "stopped" == wire.state(1)
    assert any("no heartbeats from hosts 2, 3, which should be online" in text for text in wire.messages(6))

    wire.run(10_000)
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (0, 30, 30)
    wire.lost = None
    wire.run(300)
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (20, 20, 20)


def test_one_way_heartbeat_loss_is_reported() -> None:
    """If nothing is relayed, as on this wire, hosts that receive from both report it. All keep the previous map."""
    wire = settled(1, 2, 3)
    wire.lost = lambda sender, receiver, heartbeat: (sender, receiver) == (3, 1)
    wire.run(2_000)
    assert not any(wire.hosts[number].view(wire.now_ms).stall_reports for number in (1, 2, 3))
    wire.run(2_000)
    for number in (2, 3):
        (sentence,) = wire.hosts[number].view(wire.now_ms).stall_reports
        assert sentence.startswith("Host 1 receives no heartbeats from host 3")
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (20, 20, 20)
    wire.lost = None
    wire.run(200)
    assert not any(wire.hosts[number].view(wire.now_ms).stall_reports for number in (1, 2, 3))


def test_host_with_client_traffic_is_not_isolated() -> None:
    """Only traffic that arrives after the other hosts' heartbeats were overdue counts."""
    wire = with_log(1, 2)
    wire.send(1, ClientTrafficSeen())
    wire.remove(2)
    wire.run(600)
    assert wire.hosts[1].needs_client_polling
    assert wire.owned(1) == 30
    wire.send(1, ClientTrafficSeen())
    assert wire.owned(1) == 30, "a stall of the segment may just have ended"
    wire.run(350)
    assert wire.owned(1) == 60
    wire.run(10_000)
    assert wire.owned(1) == 60, "once it has taken all it stays, with clients or without"


def test_client_traffic_restarts_a_host_that_left_as_isolated() -> None:
    """Like any starting host, it first listens for other hosts."""
    wire = with_log(1, 2)
    wire.remove(2)
    wire.run(1_200)
    assert "stopped" == wire.state(1)
    wire.send(1, ClientTrafficSeen())
    wire.run(400)
    assert wire.owned(1) == 0
    wire.run(200)
    assert wire.owned(1) == 60


def test_host_takes_all_buckets_once_no_other_host_is_expected() -> None:
    """The other host's resource has failed or was stopped, or its node is down."""
    for news in (HostsOnline(hosts=frozenset({HostId(1)})), NodesUp(hosts=frozenset({HostId(1)}))):
        wire = with_log(1, 2)
        wire.remove(2)
        wire.run(600)
        assert wire.owned(1) == 30
        wire.send(1, news)
        assert wire.owned(1) == 60


def test_host_that_announced_leaving_is_not_expected() -> None:
    """This holds even while the configuration still shows it as online."""
    wire = with_log(1, 2)
    assert wire.control(2, Control.STOP) is HostStatus.OK
    wire.run(5_000)
    assert wire.owned(1) == 60


def test_isolated_host_that_starts_takes_no_traffic() -> None:
    """Otherwise it would form its own cluster, to which the other hosts would yield."""
    wire = settled(1, 2)
    wire.lost = lambda sender, receiver, heartbeat: receiver == 3
    wire.add(3)
    wire.send(3, HostsOnline(hosts=frozenset(map(HostId, (1, 2, 3)))))
    wire.run(1_100)
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (30, 30, 0)
    assert "stopped" == wire.state(3)


def test_bucket_is_served_only_after_its_previous_owner_releases_it() -> None:
    wire = settled(1, 2)
    wire.lost = lambda sender, receiver, heartbeat: (sender, receiver) == (2, 3) and heartbeat.generation == 2
    wire.add(3)
    wire.run(20)
    former = wire.tables[2].slots[1].owners
    waiting = [bucket for bucket, owner in enumerate(former) if owner == 3]
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (20, 20, 10)
    assert sum(wire.tables[3].slots[1].owners[bucket] == 2 for bucket in waiting) == 10

    wire.lost = None
    wire.run(100)
    assert (wire.owned(1), wire.owned(2), wire.owned(3)) == (20, 20, 20)


def test_stalled_host_drops_its_map() -> None:
    """It must stop before the others can declare it dead, allowing for two lost heartbeats."""
    wire = settled(1)
    late_ms = wire.valid_until_ms[1] + 1
    assert late_ms - wire.now_ms <= 300
    wire.now_ms = late_ms
    wire.send(1, NlbTick())

    assert not wire.tables[1].active
    assert any("sent no heartbeat for 253 ms" in note.message for _, note in wire.notes)


def test_forged_frames_are_counted_and_logged_once() -> None:
    wire = settled(1)
    for _ in range(3):
        wire.send(1, HeartbeatRefused(reason=FrameRefusal.FORGED))

    assert wire.hosts[1].view(wire.now_ms).counters["frames refused: authentication failed"] == 3
    assert sum("refuses load-balancing frames" in note.message for _, note in wire.notes) == 1


def test_replayed_heartbeats_are_ignored() -> None:
    wire = settled(1, 2)
    beat = wire.hosts[2]._sender.heartbeat(running=True)
    wire.remove(2)
    wire.run(700)
    assert wire.owned(1) == 60

    for seq in (1, 2, 3):
        wire.send(1, HeartbeatReceived(heartbeat=replace(beat, seq=seq)))
    assert wire.state(1) == "converged as DEFAULT"
    assert wire.hosts[1].view(wire.now_ms).counters["heartbeats that were old"] == 3


def test_large_maps_are_sent_in_extended_heartbeats() -> None:
    wire = settled(1, 2, buckets=BUCKETS_LARGE)
    assert (wire.owned(1), wire.owned(2)) == (480, 480)
    wire.add(3)
    wire.run(100)

    assert [wire.owned(number) for number in (1, 2, 3)] == [320, 320, 320]


# --- misconfiguration -----------------------------------------------------------------------------------------------


def test_a_host_with_other_rules_is_not_admitted() -> None:
    """The other hosts continue, and still handle failures. Both sides report the rule that differs."""
    wire = settled(1, 2)
    other = parse_rules(["All 25 TCP Single", "All 80 TCP Multiple Network", "All 443 TCP Multiple None 30"])[0]
    wire.add(3, cluster=replace(wire.cluster, rules=other))
    wire.run(1_000)

    assert (wire.state(1), wire.state(2), wire.state(3)) == ("converged as DEFAULT", "converged", "converging")
    assert wire.tables[3].active is False
    assert all("differ in port rule 'All 80-80 TCP'" in message for message in wire.messages(67))
    assert {number for number, note in wire.notes if note.event_id == 67} == {1, 2, 3}
    wire.remove(2)
    wire.run(700)
    assert wire.owned(1) == 60

    wire.send(3, ParametersChanged(cluster=wire.cluster, host=HostParameters(node="n3", host=HostId(3))))
    wire.run(100)
    assert wire.owned(3) == 30


def test_different_number_of_rules_is_reported() -> None:
    wire = settled(1)
    wire.add(2, cluster=replace(wire.cluster, rules=RULES[:2]))
    wire.run(1_000)

    assert "conflicting numbers of port rules, 3 and 2" in wire.messages(67)[0]
    assert wire.hosts[1].view(wire.now_ms).findings[0].cause.value == 5


def test_different_bucket_count_is_reported_as_a_cluster_parameter() -> None:
    wire = settled(1)
    wire.add(2, cluster=replace(wire.cluster, bucket_count=BUCKETS_LARGE))
    wire.run(1_000)

    assert "differ in operation mode, virtual addresses, network address, BucketCount" in wire.messages(67)[0]
    assert wire.state(2) == "converging"


def test_duplicate_host_id_is_not_admitted() -> None:
    """The host that serves continues. A third host reports both machines."""
    wire = settled(1, 2)
    wire.add(2, code=99, key=22)
    wire.run(1_000)

    assert (wire.state(1), wire.state(2), wire.state(22)) == ("converged as DEFAULT", "converged", "converging")
    assert wire.tables[22].active is False
    assert len(wire.messages(17)) == 3
    assert any("mac2 " in message and "mac22 " in message for message in wire.messages(17))


def test_mismatched_hosts_without_a_map_do_not_form_two_clusters() -> None:
    """Neither configuration takes precedence, so no host takes traffic until they match."""
    wire = Wire(1)
    wire.add(2, cluster=replace(wire.cluster, rules=RULES[:2]))
    wire.run(3_000)
    assert wire.states() == {1: "converging", 2: "converging"}

    wire.send(2, ParametersChanged(cluster=wire.cluster, host=HostParameters(node="n2", host=HostId(2))))
    wire.run(200)
    assert (wire.owned(1), wire.owned(2)) == (30, 30)


def test_duplicate_handling_priority_is_not_admitted() -> None:
    """Event 20 is logged, and the new host joins once it has its own priority."""
    wire = settled(1)
    scope = RuleScope(port=25)
    same = HostParameters(node="n2", host=HostId(2), handling=(RuleNumber(scope=scope, number=1),))
    wire.hosts[2] = Convergence(cluster=wire.cluster, host=same, host_code=2, boot=5, quorum=True)
    wire.send(2, NlbTick())
    wire.run(1_000)
    assert (wire.state(1), wire.state(2)) == ("converged as DEFAULT", "converging")
    assert "the same handling priority 1 in port rule 'All 25-25 TCP'" in wire.messages(20)[0]

    wire.send(2, ParametersChanged(cluster=wire.cluster, host=replace(same, handling=())))
    wire.run(50)
    assert (wire.owned(1), wire.owned(2)) == (30, 30)


def test_host_with_an_inactive_team_gives_up_its_share() -> None:
    wire = settled(1, 2)
    team = TeamWord(participants=2, xor_of_addresses=7, active=True)
    for number in (1, 2):
        wire.send(number, TeamChanged(team=team))
    wire.run(100)
    assert (wire.owned(1), wire.owned(2)) == (30, 30)

    wire.send(2, TeamChanged(team=replace(team, active=False)))
    wire.run(700)
    assert wire.tables[2].active is False
    assert wire.owned(1) == 60
    assert "team of host 2 is inactive" in wire.hosts[2].view(wire.now_ms).because


def test_history_records_states_and_reasons() -> None:
    wire = settled(1, 2)
    wire.remove(2)
    wire.run(700)
    view = wire.hosts[1].view(wire.now_ms)

    assert [line.state for line in view.history] == ["converging", "converged", "converging", "converged"]
    assert view.history[2].because == "host 2 left or became unreachable"
    assert view.history[3].hosts == (1,)
    assert view.convergences == 2
