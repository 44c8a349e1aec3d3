"""The filter in a real kernel: decisions, flow tracking, attaching and detaching, and conflicts on an interface."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import threading
import time
from ipaddress import ip_address

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.ids import HostId
from clussvc.nlb.packets.filter_table import FlowState, FlowTimes, FrameVerdict, Reason, RuleBuckets
from clussvc.system.packet_filter import binding
from clussvc.system.packet_filter.binding import XdpFilter
from clussvc.system.packet_filter.hook import Hook, attached_programs
from tests.adapters.resources.types.nlb.conftest import Wire, ip, loaded_filter
from tests.packets import reference_filter
from tests.packets.frames import ACK, CLUSTER_MAC, FIN, OWN_MAC, RST, SYN, Packet
from tests.packets.native_filter import NativeFilter
from tests.packets.tables import all_to, table


def boot_time_ms() -> int:
    """Return the time on the deadman's clock."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


def test_accepted_frames_get_the_own_mac(kernel_filter: XdpFilter) -> None:
    """With two hosts and 100 clients, the kernel rewrites and passes host 1's frames, and drops the rest."""
    kernel_filter.load(table())
    passed = 0
    for port in range(100):
        frame = Packet(source_port=1024 + port, source=f"198.51.100.{port + 1}").frame()
        through, _, after = kernel_filter.test_run(frame)
        assert after == ((OWN_MAC + frame[6:]) if through else frame)
        passed += through

    counters = kernel_filter.counters()
    assert counters[Reason.BUCKET_OWNER] == passed
    assert counters[Reason.OTHER_BUCKET] == 100 - passed
    assert 30 < passed < 70


def test_a_new_table_is_in_force_when_the_call_returns(kernel_filter: XdpFilter) -> None:
    """Before its first table, a filter passes everything."""
    frame = Packet().frame()
    assert kernel_filter.test_run(frame)[0]
    assert kernel_filter.counters()[Reason.OTHER_ADDRESS] == 1

    for running in (True, False, True):
        kernel_filter.load(table(hosts=1, running=running))
        assert kernel_filter.test_run(frame)[0] is running


def test_tables_are_replaced_atomically_while_frames_arrive(kernel_filter: XdpFilter) -> None:
    """A thread runs frames while a running and a stopped table alternate. No frame sees a mixture of the two."""
    owning, stopped = table(hosts=1), table(hosts=1, running=False)
    kernel_filter.load(owning)
    frame = Packet(protocol=17).frame()
    ended = threading.Event()

    def arrive() -> None:
        while not ended.is_set():
            kernel_filter.test_run(frame, 20_000)

    thread = threading.Thread(target=arrive)
    thread.start()
    try:
        for _ in range(40):
            for current, reason in ((stopped, Reason.STOPPED), (owning, Reason.BUCKET_OWNER)):
                kernel_filter.load(current)
                before, deadline_s = kernel_filter.counters()[reason], time.monotonic() + 60
                while kernel_filter.counters()[reason] == before:
                    assert time.monotonic() < deadline_s, "no frame arrives"
    finally:
        ended.set()
        thread.join()

    counted = {reason: count for reason, count in kernel_filter.counters().items() if count}
    assert set(counted) == {Reason.BUCKET_OWNER, Reason.STOPPED}


def test_tracked_connection_survives_a_bucket_move(kernel_filter: XdpFilter) -> None:
    """After the bucket moves to host 2, the open connection is still accepted and new ones are not."""
    connection = Packet()
    kernel_filter.load(table(hosts=1))
    assert kernel_filter.test_run(connection.frame())[0]
    assert [FlowState.OPENING] == [flow.state for flow in kernel_filter.flows()]
    assert kernel_filter.test_run(connection.but(flags=ACK).frame())[0]
    (flow,) = kernel_filter.flows()
    assert (flow.client, flow.client_port, flow.server_port) == (ip_address("198.51.100.7"), 40_000, 80)
    assert flow.state is FlowState.OPEN
    (bucket,) = kernel_filter.occupied()[0]

    moved = table(hosts=1, rule_buckets=(RuleBuckets(owners=(2,) * 60),))
    kernel_filter.load(moved)
    asked = {"client": flow.client, "client_port": 40_000, "server": flow.server, "server_port": 80}
    decision = kernel_filter.explain(**asked, opens=False)  # type: ignore[arg-type]
    assert (decision.verdict, decision.reason) == (FrameVerdict.ACCEPT, Reason.KNOWN_CONNECTION)
    assert decision.bucket == bucket and decision.owner == 2
    assert kernel_filter.test_run(connection.but(flags=ACK).frame())[0]
    assert not kernel_filter.test_run(connection.but(flags=ACK, source_port=41_000).frame())[0]
    assert not kernel_filter.test_run(connection.frame())[0]

    # The SYN has removed the flow here, because the client reconnects to host 2.
    assert not kernel_filter.flows()
    assert not kernel_filter.test_run(connection.but(flags=ACK).frame())[0]


def test_connections_without_a_socket_are_forgotten(
    kernel_filter: XdpFilter, wire: Wire, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Of two idle flows to a local listener, the one without a socket is removed. A flow to another port is kept."""
    monkeypatch.setattr(binding, "_SILENT_MS", -60_000)  # Makes new flows count as idle.
    subprocess.run(["ip", "address", "add", "192.0.2.10/32", "dev", "lo"], check=True)
    subprocess.run(["ip", "address", "add", "2001:db8::10/128", "dev", "lo", "nodad"], check=True)
    kernel_filter.load(table(hosts=1))
    for family, address in ((socket.AF_INET, "192.0.2.10"), (socket.AF_INET6, "2001:db8::10")):
        with socket.socket(family, socket.SOCK_STREAM) as server:
            server.bind((address, 8080))
            server.listen()
            with socket.create_connection((address, 8080)) as client, server.accept()[0]:
                there, here = client.getpeername(), client.getsockname()
                live = Packet(source=here[0], target=there[0], source_port=here[1], target_port=8080, flags=ACK)
                for packet in (live, live.but(source_port=1), live.but(target_port=9090)):
                    assert kernel_filter.test_run(packet.frame())[0]

                assert kernel_filter.forget_stale_flows() == 1
                left = {(flow.client_port, flow.server_port) for flow in kernel_filter.flows()}
                assert {(here[1], 8080), (here[1], 9090)} <= left
                assert (1, 8080) not in left
                monkeypatch.setattr(binding, "_SILENT_MS", 5_000)
                kernel_filter.test_run(live.but(source_port=2).frame())
                assert kernel_filter.forget_stale_flows() == 0
                monkeypatch.setattr(binding, "_SILENT_MS", -60_000)
                assert kernel_filter.forget_stale_flows() == 1
    assert wire.inside


def test_syn_flood_evicts_only_opening_connections(kernel_filter: XdpFilter) -> None:
    """The flood, in both families, exceeds the table. The oldest SYNs are evicted, and open connections are kept."""
    kernel_filter.load(table(hosts=1))
    old = Packet(source="192.0.2.200")
    opened = [old, old.but(source="2001:db8::200", target="2001:db8::10")]
    for packet in opened:
        for each in (packet, packet.but(flags=ACK)):
            assert kernel_filter.test_run(each.frame())[0]
    flood = [
        opened[number % 2].but(source=("198.51.100.7", "2001:db8::7")[number % 2], source_port=1024 + number)
        for number in range(40_000)
    ]
    for packet in flood:
        assert kernel_filter.test_run(packet.frame())[0]

    known = {
        (str(flow.client), flow.client_port) for flow in kernel_filter.flows(100_000) if flow.state is FlowState.OPENING
    }
    assert 14_000 < len(known) <= 16_384
    assert known <= {(packet.source, packet.source_port) for packet in flood}
    assert known >= {(packet.source, packet.source_port) for packet in flood[-1000:]}
    gone = [packet for packet in flood[:4000] if (packet.source, packet.source_port) not in known]
    assert len(gone) > 3600
    moved = table(hosts=1, rule_buckets=(RuleBuckets(owners=(2,) * 60),))
    kernel_filter.load(moved)
    for packet in (*opened, *flood[-100:]):
        assert kernel_filter.test_run(packet.but(flags=ACK).frame())[0]
    for packet in gone[:100]:
        assert not kernel_filter.test_run(packet.but(flags=ACK).frame())[0]


def test_requested_number_of_connections_is_tracked(kernel_filter: XdpFilter) -> None:
    """A few may be lost to full sets. A full table keeps the newest connections."""
    small = XdpFilter(kernel_filter.hook, flows_max=1024)
    try:
        small.load(table(hosts=1))
        for first, port in enumerate(range(1024, 1024 + 8192, 1024)):
            packets = [Packet(source_port=port + number) for number in range(1024)]
            for packet in packets:
                for each in (packet, packet.but(flags=ACK)):
                    assert small.test_run(each.frame())[0]
            known = {flow.client_port for flow in small.flows(100_000)}
            assert len(known) <= 2048
            if first == 0:
                assert len(known) > 1000
            # Only a few of the newest 1024 connections are evicted by newer ones.
            assert len(known & {packet.source_port for packet in packets}) > 1000
    finally:
        small.close()


def test_flow_state_is_updated_in_place(kernel_filter: XdpFilter) -> None:
    """A later packet refreshes the flow, a FIN marks it as closing, and an RST removes it."""
    kernel_filter.load(table(hosts=1, times=FlowTimes(touch_ms=10)))
    connection = Packet()
    for flags in (SYN, ACK):
        kernel_filter.test_run(connection.but(flags=flags).frame())
    deadline_s = time.monotonic() + 60
    while kernel_filter.flows()[0].idle_ms < 100:
        assert time.monotonic() < deadline_s
    aged_ms = kernel_filter.flows()[0].idle_ms
    kernel_filter.test_run(connection.but(flags=ACK).frame())
    (flow,) = kernel_filter.flows()
    assert flow.idle_ms < aged_ms and flow.state is FlowState.OPEN

    for flags in (FIN | ACK, ACK):
        kernel_filter.test_run(connection.but(flags=flags).frame())
        assert [FlowState.CLOSING] == [flow.state for flow in kernel_filter.flows()]
    kernel_filter.test_run(connection.but(flags=RST).frame())
    assert not kernel_filter.flows()


def test_a_stopped_host_forgets_its_connections(kernel_filter: XdpFilter) -> None:
    """Old flows must not reappear when the host starts again."""
    kernel_filter.load(table(hosts=1))
    for port in range(50):
        kernel_filter.test_run(Packet(source_port=5000 + port).frame())
        kernel_filter.test_run(Packet(source_port=5000 + port, flags=ACK).frame())
    assert len(kernel_filter.flows()) == 50

    kernel_filter.load(table(hosts=1, running=False))

    assert not kernel_filter.flows()
    assert not kernel_filter.test_run(Packet(source_port=5000, flags=ACK).frame())[0]


def test_kept_flows_continue_in_buckets_that_other_hosts_now_own(kernel_filter: XdpFilter) -> None:
    kernel_filter.load(table(hosts=1))
    opened = [Packet(source=f"198.51.100.{number}") for number in range(1, 31)]
    assert all(kernel_filter.test_run(each.frame())[0] for each in opened)

    kernel_filter.load(table(hosts=1, running=False), keep_flows=True)
    assert not any(kernel_filter.test_run(each.but(flags=ACK).frame())[0] for each in opened)
    kernel_filter.load(table(hosts=3))

    assert all(kernel_filter.test_run(each.but(flags=ACK).frame())[0] for each in opened)
    assert not all(kernel_filter.test_run(each.but(source_port=7).frame())[0] for each in opened)


def test_deadman_drops_cluster_traffic_until_it_is_renewed(kernel_filter: XdpFilter) -> None:
    """Open connections are dropped too. Other traffic passes."""
    kernel_filter.load(table(hosts=1))
    connection, foreign = Packet(), Packet(target="192.0.2.77")
    assert kernel_filter.test_run(connection.frame())[0]

    kernel_filter.keep_until(boot_time_ms() + 60_000)
    assert kernel_filter.test_run(connection.but(flags=ACK).frame())[0]
    kernel_filter.keep_until(boot_time_ms() - 1)
    deadline_s = time.monotonic() + 10
    while kernel_filter.test_run(connection.but(flags=ACK).frame())[0]:
        # The current kernel tick has to end first.
        assert time.monotonic() < deadline_s
    assert not kernel_filter.test_run(Packet(source_port=5000).frame())[0]
    assert kernel_filter.counters()[Reason.STOPPED] >= 2
    assert kernel_filter.test_run(foreign.frame())[0]

    kernel_filter.keep_until(None)
    assert kernel_filter.test_run(connection.but(flags=ACK).frame())[0]


def test_renewing_the_deadman_loads_no_program(kernel_filter: XdpFilter) -> None:
    """Auditing would log every load. Program ids are consecutive across the machine, so they reveal loads."""
    kernel_filter.load(table(hosts=1))
    kernel_filter.keep_until(boot_time_ms() + 60_000)
    for _ in range(1000):
        kernel_filter.keep_until(boot_time_ms() + 60_000)
    later = XdpFilter(kernel_filter.hook)
    try:
        assert later.identity()[0] - kernel_filter.identity()[0] < 500
    finally:
        later.close()


@pytest.mark.parametrize("back_end", ["kernel", "extension", "reference"])
def test_routed_replies_stay_on_their_machine(kernel_filter: XdpFilter, back_end: str) -> None:
    """The inner side of a team never sees a SYN. In a dirty bucket it takes new connections, and no old ones."""
    dirty = RuleBuckets(owners=(1,) * 60, dirty=frozenset(range(60)))
    extension, flows = NativeFilter(table()), reference_filter.Flows()

    def accepts(buckets: RuleBuckets, flags: int) -> bool:
        inner = table(hosts=1, transit=True, reverse=True, rule_buckets=(buckets,))
        frame = Packet(
            source="203.0.113.80", source_port=80, target="198.51.100.7", target_port=40_000, flags=flags
        ).frame()
        kernel_filter.load(inner)
        extension.load(inner)
        return {
            "kernel": kernel_filter.test_run(frame)[0],
            "extension": extension.decide(frame).verdict is FrameVerdict.ACCEPT,
            "reference": reference_filter.decide(inner, flows, frame, 0).verdict is FrameVerdict.ACCEPT,
        }[back_end]

    assert not accepts(dirty, ACK)
    assert accepts(dirty, SYN | ACK)
    assert accepts(dirty, ACK)
    assert accepts(RuleBuckets(owners=(2,) * 60), ACK)


def test_attached_filter_passes_only_its_own_buckets(kernel_filter: XdpFilter, wire: Wire) -> None:
    kernel_filter.load(table())
    kernel_filter.attach(wire.inside)
    assert kernel_filter.attached()
    packets = [Packet(source=f"198.51.100.{number}") for number in range(1, 41)]
    asked = [
        kernel_filter.explain(client=ip_address(p.source), server=ip_address(p.target), client_port=1, server_port=80)
        for p in packets
    ]
    wanted = [p.frame() for p, answer in zip(packets, asked, strict=True) if answer.verdict is FrameVerdict.ACCEPT]

    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0800)) as receiver:
        receiver.bind((wire.inside, 0))
        receiver.settimeout(10)
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sender:
            sender.bind((wire.outside, 0))
            for packet in packets:
                sender.send(packet.frame())
        received = [receiver.recv(2048) for _ in wanted]

    assert received == [OWN_MAC + frame[6:] for frame in wanted]
    kernel_filter.detach()
    assert not kernel_filter.attached()
    assert not attached_programs(socket.if_nametoindex(wire.inside))


@pytest.mark.parametrize("hook", [Hook.TC, Hook.GENERIC_XDP])
def test_two_filters_do_not_share_an_interface(kernel_filter: XdpFilter, wire: Wire, hook: Hook) -> None:
    """The second filter is refused with the name of the first, and can attach once the first is closed."""
    kernel_filter.load(table())
    kernel_filter.attach(wire.inside)
    with loaded_filter(hook) as second:
        second.load(table())
        with pytest.raises(ClusterError) as refused:
            second.attach(wire.inside)
        assert refused.value.code == "interface-taken"
        number, name = kernel_filter.identity()
        mode = "tc" if kernel_filter.hook is Hook.TC else "generic"
        assert f"{name} (number {number}, {mode})" in refused.value.message
        assert "Another NLB cluster" in refused.value.message

        kernel_filter.close()
        second.attach(wire.inside)
        assert second.attached()


@pytest.mark.parametrize("kernel_filter", [Hook.GENERIC_XDP], indirect=True)
@pytest.mark.parametrize("kind", ["macvlan mode bridge", "vlan id 5", "ipvlan mode l2"])
def test_program_on_an_upper_interface_is_reported_with_a_remedy(
    kernel_filter: XdpFilter, wire: Wire, kind: str
) -> None:
    """Both filters attach if the upper one is detached first and reattached afterwards."""
    try:
        ip("link", "add", "above", "link", wire.inside, "type", *kind.split())
    except subprocess.CalledProcessError:
        pytest.skip(f"this kernel knows no {kind.split()[0]}")
    kernel_filter.load(table())
    kernel_filter.attach("above")
    second = XdpFilter(Hook.GENERIC_XDP)
    try:
        second.load(table())
        with pytest.raises(ClusterError) as refused:
            second.attach(wire.inside)
        assert refused.value.code == "interface-covered"
        assert "clussvc_nlb on above" in refused.value.message
        assert "ip link set dev above xdp off" in refused.value.message
        kernel_filter.detach()
        second.attach(wire.inside)
        kernel_filter.attach("above")
        assert kernel_filter.attached()
        assert second.attached()
    finally:
        second.close()


@pytest.mark.parametrize("kernel_filter", [Hook.NATIVE_XDP], indirect=True)
def test_native_mode_attaches_to_veth_without_mac_rewriting(kernel_filter: XdpFilter, wire: Wire) -> None:
    kernel_filter.load(table(hosts=1, own_mac=None))
    kernel_filter.attach(wire.inside)

    assert [program.mode for program in attached_programs(socket.if_nametoindex(wire.inside))] == ["native"]


def test_filter_is_detached_when_its_process_is_killed(kernel_filter: XdpFilter, wire: Wire) -> None:
    program = (
        "import sys, time\n"
        "from clussvc.system.packet_filter.binding import XdpFilter\n"
        "from clussvc.system.packet_filter.hook import Hook\n"
        "from tests.packets.tables import table\n"
        f"f = XdpFilter({kernel_filter.hook}); f.load(table()); f.attach(sys.argv[1])\n"
        "print('attached', flush=True); time.sleep(600)\n"
    )
    index = socket.if_nametoindex(wire.inside)
    with subprocess.Popen(
        [sys.executable, "-c", program, wire.inside], stdout=subprocess.PIPE, text=True, cwd=os.getcwd()
    ) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "attached\n"
            assert len(attached_programs(index)) == 1
        finally:
            process.send_signal(signal.SIGKILL)
            process.wait(30)

    # The kernel frees a link only after a grace period.
    until = time.monotonic() + 30
    while attached_programs(index) and time.monotonic() < until:
        time.sleep(0.01)
    assert not attached_programs(index)


def test_removed_interface_is_noticed(kernel_filter: XdpFilter, wire: Wire) -> None:
    from tests.adapters.resources.types.nlb.conftest import ip

    ip("link", "add", "brief", "type", "veth", "peer", "name", "other")
    kernel_filter.load(table())
    kernel_filter.attach("brief")
    ip("link", "del", "brief")

    assert not kernel_filter.attached()
    kernel_filter.detach()
    kernel_filter.attach(wire.inside)
    assert kernel_filter.attached()


def test_missing_interface_invalid_table_and_closed_filter_are_refused(kernel_filter: XdpFilter) -> None:
    kernel_filter.load(table())
    with pytest.raises(ClusterError, match="There is no interface nowhere0"):
        kernel_filter.attach("nowhere0")
    with pytest.raises(ClusterError, match="has an invalid owner"):
        kernel_filter.load(table(default=all_to(33, 60)))
    with pytest.raises(ClusterError, match="1024 to"):
        XdpFilter(kernel_filter.hook, flows_max=1)
    assert kernel_filter.test_run(Packet(target="192.0.2.99").frame())[0]
    kernel_filter.close()
    with pytest.raises(ClusterError) as refused:
        kernel_filter.load(table(host=HostId(2)))
    assert refused.value.code == "filter-closed"
    assert CLUSTER_MAC != OWN_MAC
