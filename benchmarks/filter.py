"""Packet filter benchmark: cost per frame and evenness of the distribution. Run ``python -m benchmarks.filter``.

* Kernel: nanoseconds per frame in the kernel's BPF test run, for a foreign frame and for frames of this host's and
  another host's clients. An empty program gives the overhead of the harness.
* Path: nanoseconds per frame through the kernel's receive path, with no filter, with this filter (generic XDP) and with
  ``xt_cluster`` (skipped if iptables is not installed), in turn. The kernel generates the frames (test run with live
  frames), so no sender's time is included. They arrive at the loopback interface of a private namespace. Accepted
  frames end at a UDP socket with a full buffer, and dropped frames end in the filter.
* Extension: decisions per second through the batch interface, on one core.
* Evenness: the share of the busiest of 2 to 32 equal hosts relative to the mean, in buckets and for a million clients.

Needs root. Other load on the host worsens the figures, so the minimum of many short runs is reported with the median.
"""

from __future__ import annotations

import argparse
import ctypes
import json
import os
import shutil
import socket
import statistics
import struct
import subprocess
import sys
import time
from array import array
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from typing import Any, Final

from benchmarks.support.machine import machine
from clussvc.model.ids import HostId
from clussvc.nlb.bucket_map import BUCKETS_COMPATIBLE, BUCKETS_LARGE, bucket_counts, empty_map, next_map
from clussvc.nlb.packets.filter_table import FrameVerdict, RuleBuckets
from clussvc.system.packet_filter.binding import XdpFilter, build
from tests.packets.frames import ACK, SYN, Packet
from tests.packets.tables import table

RESULTS: Final = Path(__file__).with_name("results")
REPEATS: Final = 200_000
LIVE_FRAMES: Final = 100_000
CLIENTS: Final = 1_000_000
RULES_32: Final = (
    "All 80 TCP Multiple None",
    *(f"All {1000 * number}-{1000 * number + 79} TCP Multiple None" for number in range(1, 32)),
)

_BPF: Final = {"x86_64": 321, "aarch64": 280}
_MAP_CREATE, _MAP_UPDATE, _PROG_LOAD, _TEST_RUN, _PROG_BY_ID = 0, 2, 5, 10, 13
_PROG_ARRAY, _LIVE, _HAS_FRAGS, _XDP = 3, 2, 32, 37


# --- the kernel's test run --------------------------------------------------------------------------------------------


def bpf(command: int, words: bytes) -> tuple[int, bytes]:
    """Call bpf(2). Return its result and its attributes after the call."""
    libc = ctypes.CDLL(None, use_errno=True)
    attributes = ctypes.create_string_buffer(words.ljust(144, b"\0"), 144)
    result = libc.syscall(_BPF[os.uname().machine], command, attributes, 144)
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result, attributes.raw


def instruction(code: int, target: int = 0, source: int = 0, offset: int = 0, value: int = 0) -> bytes:
    """Encode one BPF instruction. ``target`` and ``source`` are registers."""
    return struct.pack("<BBhi", code, source << 4 | target, offset, value)


class Program:
    """An XDP program, loaded from its instructions."""

    def __init__(self, *instructions: bytes) -> None:
        code = ctypes.create_string_buffer(b"".join(instructions))
        license_text = ctypes.create_string_buffer(b"none")
        words = struct.pack("=IIQQ", 6, len(instructions), ctypes.addressof(code), ctypes.addressof(license_text))
        # Use the same flags as the filter, because tail calls only work between matching programs.
        words += struct.pack("=IIQII16xII", 0, 0, 0, 0, _HAS_FRAGS, 0, _XDP)
        self.fd = bpf(_PROG_LOAD, words)[0]
        self.after = b""
        """The frame after the last run."""

    def run(self, frame: bytes, repeat: int, *, live: bool = False) -> int:
        """Return the nanoseconds per frame. Live frames continue into the receive path of the loopback interface."""
        data, out = ctypes.create_string_buffer(frame, len(frame)), ctypes.create_string_buffer(4096)
        words = struct.pack(
            "=IIIIQQIIIIQQII",
            *(self.fd, 0, len(frame), 0 if live else 4096),
            *(ctypes.addressof(data), 0 if live else ctypes.addressof(out)),
            *(repeat, 0, 0, 0, 0, 0, _LIVE if live else 0, 0),
        )
        _, answer = bpf(_TEST_RUN, words)
        self.after = out.raw[: len(frame)]
        return int(struct.unpack_from("=I", answer, 36)[0])

    def close(self) -> None:
        """Unload the program."""
        os.close(self.fd)


class PassProgram(Program):
    """Program that passes every frame. It measures the harness, and is the source of live frames."""

    def __init__(self) -> None:
        super().__init__(instruction(0xB7, 0, value=2), instruction(0x95))  # r0 = XDP_PASS; exit


class NewClientProgram(Program):
    """Program that gives every frame a new client address, and then tail-calls the program with descriptor ``then``.

    A test run has only one frame, but a program's changes to it persist across repetitions, and each run starts with
    the frame that the previous run left. With ``second``, every client sends a SYN and one more packet; the initial
    frame must be that second packet.
    """

    def __init__(self, then: int, frame: bytes, *, second: bool = False) -> None:
        self._frame = frame
        self._programs = bpf(_MAP_CREATE, struct.pack("=IIII", _PROG_ARRAY, 4, 4, 1))[0]
        key, value = ctypes.c_uint32(0), ctypes.c_uint32(then)
        words = struct.pack("=IIQQQ", self._programs, 0, ctypes.addressof(key), ctypes.addressof(value), 0)
        bpf(_MAP_UPDATE, words)
        flip = (
            instruction(0x71, 5, 2, 47),  # r5 = TCP flags
            instruction(0xA7, 5, value=SYN ^ ACK),
            instruction(0x73, 2, 5, 47),
            instruction(0x55, 5, 0, 3, SYN),  # keep the client unless this is a SYN
        )
        change = (
            instruction(0x61, 5, 2, 26),  # r5 = source address
            instruction(0x04, 5, value=0x1E3779B1),  # add an odd number, to cycle through all addresses
            instruction(0x63, 2, 5, 26),
        )
        changes = (*flip, *change) if second else change
        super().__init__(
            instruction(0xBF, 6, 1),  # r6 = the context
            instruction(0x61, 2, 1, 0),  # r2 = the frame, r3 its end
            instruction(0x61, 3, 1, 4),
            instruction(0xBF, 4, 2),
            instruction(0x07, 4, value=54),
            instruction(0x2D, 4, 3, len(changes)),  # skip the changes if it is shorter than its headers
            *changes,
            instruction(0xBF, 1, 6),
            instruction(0x18, 2, 1, value=self._programs),  # r2 = the map; two instructions long
            instruction(0),
            instruction(0xB7, 3, value=0),
            instruction(0x85, value=12),  # tail call
            instruction(0xB7, 0, value=2),
            instruction(0x95),
        )

    def run_batch(self) -> int:
        """Return the nanoseconds per frame for a batch of frames that were not seen before."""
        taken = self.run(self._frame, REPEATS)
        self._frame = self.after
        return taken

    def close(self) -> None:
        """Unload the program and its map."""
        super().close()
        os.close(self._programs)


def kernel(rounds: int) -> list[dict[str, Any]]:
    """Measure the filter program alone."""
    passing = PassProgram()
    rows = []

    def measure(about: str, case: str, run: Callable[[], int], harness: Callable[[], int]) -> None:
        taken, floor = [run() for _ in range(rounds)], [harness() for _ in range(rounds)]
        rows.append({"table": about, "case": case, "ns": taken, "floor_ns": floor})
        print(f"{about}, {case}: {min(taken)} ns, harness {min(floor)} ns", flush=True)

    for name, rules, buckets in (
        ("1 rule, 60 buckets", (), BUCKETS_COMPATIBLE),
        ("32 rules, 960 buckets", RULES_32, BUCKETS_LARGE),
    ):
        found = XdpFilter()
        found.load(table(*rules, buckets=buckets))
        mine, others = clients_of(found)
        cases = {
            "foreign": Packet(target="192.0.2.99").frame(),
            "own, in a connection": mine.but(flags=ACK).frame(),
            "own, datagram": mine.but(protocol=17, target_port=9999).frame() if not rules else b"",
            "own, SYN": mine.but(flags=SYN, source=another_of(found, mine)).frame(),
            "another host's": others.but(flags=ACK).frame(),
            "own, in a connection, IPv6": next(
                each.but(flags=ACK).frame()
                for number in range(1, 99)
                for each in (Packet(source=f"2001:db8:{number}::1", target="2001:db8::10"),)
                if accepted(found, each)
            ),
        }
        for case, frame in cases.items():
            if frame:
                measure(name, case, partial(test_run_ns, found, frame), partial(passing.run, frame, REPEATS))
        # From here on this host owns all clients, and every frame has a new one.
        found.load(table(*rules, buckets=buckets, hosts=1))
        program = bpf(_PROG_BY_ID, struct.pack("=I", found.identity()[0]))[0]
        for case, second, frame in (
            ("own, SYN of a new client", False, mine.but(flags=SYN).frame()),
            ("own, mean of a new client's SYN and second packet", True, mine.but(flags=ACK).frame()),
        ):
            changing, floor = (NewClientProgram(then, frame, second=second) for then in (program, passing.fd))
            measure(name, case, changing.run_batch, floor.run_batch)
            changing.close()
            floor.close()
        os.close(program)
        found.close()
    passing.close()
    return rows


def test_run_ns(found: XdpFilter, frame: bytes) -> int:
    """Return the nanoseconds per frame in the filter, including the harness."""
    return found.test_run(frame, REPEATS)[1]


def accepted(found: XdpFilter, packet: Packet) -> bool:
    """Return whether this host accepts the first packet of such a connection."""
    decision = found.explain(
        client=ip_address(packet.source),
        server=ip_address(packet.target),
        client_port=packet.source_port,
        server_port=packet.target_port,
    )
    return decision.verdict is FrameVerdict.ACCEPT


def clients_of(found: XdpFilter) -> tuple[Packet, Packet]:
    """Return a packet from a client of this host, and one from a client of another host."""
    packets = [Packet(source=f"198.51.100.{number}") for number in range(1, 100)]
    mine = next(packet for packet in packets if accepted(found, packet))
    others = next(packet for packet in packets if not accepted(found, packet))
    return mine, others


def another_of(found: XdpFilter, mine: Packet) -> str:
    """Return the address of a second client of this host, which has no connection yet."""
    return next(
        address
        for address in (f"198.51.100.{number}" for number in range(1, 100))
        if address != mine.source and accepted(found, mine.but(source=address))
    )


# --- the receive path -------------------------------------------------------------------------------------------------


@contextmanager
def namespace() -> Iterator[None]:
    """Move this thread to a new network namespace that has the virtual address on its loopback interface."""
    libc = ctypes.CDLL(None, use_errno=True)
    before = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    if libc.unshare(0x40000000) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    try:
        run("ip", "link", "set", "lo", "up")
        run("ip", "address", "add", "192.0.2.10/32", "dev", "lo")
        for name in ("all", "lo"):
            Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text("0")
        yield
    finally:
        libc.setns(before, 0x40000000)
        os.close(before)


def run(*words: str) -> None:
    subprocess.run(words, check=True, capture_output=True, text=True, timeout=60)


def xt_cluster_node(address: str) -> bool:
    """Return whether xt_cluster with two nodes assigns this client to node 1, by sending it frames."""
    begin_xt_cluster()
    try:
        passing = PassProgram()
        before = arrived()
        passing.run(datagram(address).frame(), 10, live=True)
        passing.close()
        return arrived() > before
    finally:
        end_xt_cluster()


def datagram(source: str) -> Packet:
    """Return a UDP packet for the loopback interface, whose MAC address is zero."""
    return Packet(source=source, protocol=17, target_port=9, mac=bytes(6))


def arrived() -> int:
    """Return the number of UDP datagrams that have reached the end of the receive path."""
    lines = [line.split() for line in Path("/proc/thread-self/net/snmp").read_text().splitlines() if line[:4] == "Udp:"]
    values = dict(zip(lines[0][1:], map(int, lines[1][1:]), strict=True))
    return values["InDatagrams"] + values["RcvbufErrors"] + values["NoPorts"]


def begin_xt_cluster() -> None:
    """Configure xt_cluster as node 1 of 2 and drop unmarked packets, as its manual describes."""
    chain = ("iptables", "-t", "mangle", "-A", "PREROUTING", "-i", "lo", "-d", "192.0.2.10")
    run(
        *(*chain, "-m", "cluster", "--cluster-total-nodes", "2", "--cluster-local-node", "1"),
        *("--cluster-hash-seed", "0xdeadbeef", "-j", "MARK", "--set-mark", "0xffff"),
    )
    run(*chain, "-m", "mark", "!", "--mark", "0xffff", "-j", "DROP")


def end_xt_cluster() -> None:
    """Remove the xt_cluster rules."""
    run("iptables", "-t", "mangle", "-F", "PREROUTING")


def path(rounds: int) -> list[dict[str, Any]]:
    """Measure the receive path with no filter, this filter and xt_cluster, in turn."""
    with namespace(), socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as full:
        # Every accepted datagram reaches this socket, whose buffer holds only a few.
        full.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        full.bind(("192.0.2.10", 9))
        passing, found = PassProgram(), XdpFilter()
        current = replace(table("All 0-65535 Both Multiple Single"), own_mac=None)
        found.load(current)
        packets = [datagram(f"198.51.100.{number}") for number in range(1, 60)]
        ways: dict[str, tuple[Callable[[], None], Callable[[], None], Callable[[Packet], bool]]] = {
            "no filter": (lambda: None, lambda: None, lambda _: True),
            "this filter": (lambda: found.attach("lo"), found.detach, lambda packet: accepted(found, packet)),
        }
        if shutil.which("iptables"):
            ways["xt_cluster"] = (begin_xt_cluster, end_xt_cluster, lambda packet: xt_cluster_node(packet.source))
        frames: dict[tuple[str, str], bytes] = {}
        for way, (_, _, takes) in ways.items():
            for case, wanted in (("own", True), ("another's", False)):
                if way != "no filter" or wanted:
                    frames[way, case] = next(p for p in packets if takes(p) is wanted).frame()
        taken: dict[tuple[str, str], list[int]] = {key: [] for key in frames}
        for _ in range(rounds):
            for (way, case), frame in frames.items():
                begin, end, _ = ways[way]
                begin()
                try:
                    passing.run(frame, 1000, live=True)
                    before = arrived()
                    taken[way, case].append(passing.run(frame, LIVE_FRAMES, live=True))
                    came = arrived() - before
                finally:
                    end()
                expected = LIVE_FRAMES if case == "own" else 0
                if came != expected:
                    raise SystemExit(f"{way}, {case}: {came} of {LIVE_FRAMES} frames arrived, not {expected}")
        found.close()
        passing.close()
    for (way, case), values in taken.items():
        print(f"{way}, {case}: min {min(values)} ns, median {statistics.median(values):.0f} ns", flush=True)
    return [{"way": way, "case": case, "ns": values} for (way, case), values in taken.items()]


# --- the extension ----------------------------------------------------------------------------------------------------


def batches(rounds: int) -> list[dict[str, Any]]:
    """Measure decisions per second of processor time, on one core."""
    rows = []
    for name, rules, buckets in (
        ("1 rule, 60 buckets", (), BUCKETS_COMPATIBLE),
        ("32 rules, 960 buckets", RULES_32, BUCKETS_LARGE),
    ):
        built = build(table(*rules, buckets=buckets))
        frames = [
            Packet(source=f"198.51.{number % 100}.{number % 250 + 1}", source_port=1024 + number).frame()
            for number in range(4096)
        ]
        data, ends, end = b"".join(frames), array("I"), 0
        for frame in frames:
            end += len(frame)
            ends.append(end)
        out = bytearray(4 * len(frames))
        best = []
        for _ in range(rounds):
            begin_ns = time.process_time_ns()
            for _ in range(100):
                built.decide_batch(data, ends, out)
            best.append(round(100 * len(frames) / (time.process_time_ns() - begin_ns) * 1e3, 2))
        rows.append({"table": name, "millions_per_s": best})
        print(f"batches, {name}: median {statistics.median(best):.1f}, best {max(best):.1f} million/s", flush=True)
    return rows


# --- evenness ---------------------------------------------------------------------------------------------------------


def evenness() -> list[dict[str, Any]]:
    """Add hosts one at a time, and measure their shares of the buckets and of a million random client addresses."""
    rows = []
    for buckets in (BUCKETS_COMPATIBLE, BUCKETS_LARGE):
        weights: dict[HostId, int] = {}
        owners = empty_map(buckets)
        for host in range(1, 33):
            weights[HostId(host)] = 50
            owners = next_map(owners, weights)
            if host == 1:
                continue
            had = bucket_counts(owners)
            row = {"buckets": buckets, "hosts": host, "busiest_over_mean": max(had.values()) * host / buckets}
            if host in (2, 3, 7, 8, 16, 29, 32):
                row["clients_over_mean"] = clients_over_mean(owners, host)
            rows.append(row)
        worst = max((row for row in rows if row["buckets"] == buckets), key=lambda row: row["busiest_over_mean"])
        print(f"{buckets} buckets: at most {worst['busiest_over_mean']:.3f} ({worst['hosts']} hosts)", flush=True)
    return rows


def clients_over_mean(owners: tuple[int, ...], hosts: int) -> float:
    """Return the busiest host's share of a million clients relative to the mean, as decided by the C core."""
    current = replace(table(buckets=len(owners)), rule_buckets=(RuleBuckets(owners=owners),))
    built = build(current)
    frame = bytearray(Packet().frame())
    had = [0] * 33
    size, step = len(frame), 100_000
    ends = array("I", [size * (number + 1) for number in range(step)])
    for begin in range(0, CLIENTS, step):
        data = bytearray(frame * step)
        for number in range(step):
            # Knuth's multiplicative sequence gives addresses that do not correlate with the buckets.
            data[size * number + 26 : size * number + 30] = ((begin + number) * 2654435761 % 2**32).to_bytes(4, "big")
        out = bytearray(4 * step)
        built.decide_batch(data, ends, out)
        for owner in range(1, hosts + 1):
            had[owner] += out[2::4].count(owner)
    return max(had) * hosts / sum(had)


def main() -> int:
    """Run all measurements and save the results."""
    parser = argparse.ArgumentParser(prog="filter", description="Measure the cost of the packet filter.")
    parser.add_argument("--rounds", type=int, default=15, help="short runs of each case (default 15)")
    rounds = parser.parse_args().rounds
    results = {
        "kind": "filter",
        "machine": machine(),
        "rounds": rounds,
        "kernel": kernel(rounds),
        "path": path(rounds),
        "batches": batches(rounds),
        "evenness": evenness(),
    }
    RESULTS.mkdir(exist_ok=True)
    file = RESULTS / f"filter-{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}.json"
    file.write_text(json.dumps(results, indent=1))
    print(f"Results saved to {file}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
