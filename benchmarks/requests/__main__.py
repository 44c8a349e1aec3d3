"""Measures how long the largest requests keep the service's other threads from running.

``python -m benchmarks.requests [--callers N] [CASE ...]`` sends each case to a server on a fake cluster. It reports the
longest wait for the GIL in processor time, which the load of the machine hardly affects, and the peak memory.

``--texts LENGTH`` instead passes texts that are hard for regular expressions to every text argument and property, and
lists the slowest. ``--nodes N`` sends the cases to real nodes with the default timing, and counts the lost leases.
Run it as root.
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import multiprocessing
import resource
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path
from typing import Final

from benchmarks.requests import cases
from benchmarks.requests.service import MEMORY_BYTES_MAX, Stall, peak_mib, serve
from benchmarks.support.lease import await_quiet_lease, lease_ms
from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from cluster_cli.lab.lab import Lab
from tests.lab.cluster import Cluster

CALL_TIMEOUT_S: Final = 600.0
REPORTED_MS: Final = 40.0


def _send(socket_path: str, call: cases.Call) -> str:
    """Make a call, and return its outcome."""
    try:
        with connect(socket_path=socket_path, call_timeout_s=CALL_TIMEOUT_S, plain=True) as client:
            client.call_once(call.object, call.method, *call.args)
    except CommandRefused as refused:
        return refused.report.code
    except ClusterError as error:
        return f"{error.code} (client)"
    return "ok"


def _send_from_threads(socket_path: str, name: str, callers: int) -> list[str]:
    call = cases.LARGEST[name]()
    with ThreadPoolExecutor(callers) as pool:
        return list(pool.map(_send, [socket_path] * callers, [call] * callers))


def _send_together(socket_path: str, name: str, callers: int) -> str:
    """Send a case on several connections, and describe the outcomes and the slowest answer to a small query."""
    started_s, slowest_s = time.monotonic(), 0.0
    pool = ProcessPoolExecutor(1, multiprocessing.get_context("fork"))
    with pool, connect(socket_path=socket_path, plain=True) as other:
        future = pool.submit(_send_from_threads, socket_path, name, callers)
        while not future.done():
            asked_s = time.monotonic()
            other.call("Cluster", "version")
            slowest_s = max(slowest_s, time.monotonic() - asked_s)
            time.sleep(0.2)
    listed = ", ".join(f"{count} {outcome}" for outcome, count in collections.Counter(future.result()).items())
    return f"{time.monotonic() - started_s:5.1f} s  other caller {slowest_s * 1_000:4.0f} ms  {listed}"


@contextlib.contextmanager
def _fake_service() -> Iterator[tuple[str, int, Callable[[], Stall]]]:
    """Yield the socket, the process id, and the function that returns the longest stall since its last call."""
    context = multiprocessing.get_context("spawn")
    ours, theirs = context.Pipe()

    def longest() -> Stall:
        ours.send(True)
        return ours.recv()

    with tempfile.TemporaryDirectory() as directory:
        process = context.Process(target=serve, args=(f"{directory}/admin.sock", theirs))
        process.start()
        try:
            longest()
            yield f"{directory}/admin.sock", process.pid, longest
        finally:
            process.kill()
            process.join()


def _on_fake_cluster(names: list[str], callers: int) -> None:
    for name in names:
        with _fake_service() as (socket_path, pid, longest):
            outcome = _send_together(socket_path, name, callers)
            stall = longest()
            print(f"{name:24} GIL {stall.held_ms:5.0f} ms {peak_mib(pid):5} MiB {outcome}  [{stall.where}]", flush=True)


def _on_nodes(names: list[str], callers: int, nodes: int) -> None:
    with tempfile.TemporaryDirectory(prefix="lab-") as directory, Lab(directory=Path(directory), nodes=nodes) as lab:
        cluster = Cluster(lab)
        cluster.form(None)
        await_quiet_lease(cluster)
        pid = lab[1].service()
        resource.prlimit(pid, resource.RLIMIT_DATA, (MEMORY_BYTES_MAX, MEMORY_BYTES_MAX))
        for name in names:
            before_ms = lease_ms(cluster)
            outcome = _send_together(str(lab[1].socket), name, callers)
            lost = sum(node.log.read_text().count("node.releasing") for node in lab.nodes)
            leases = f"lease {before_ms} -> {lease_ms(cluster)} ms, lost so far {lost}"
            print(f"{name:24} {leases} {peak_mib(pid):5} MiB {outcome}", flush=True)


def _hard_texts(length: int, parts: list[str]) -> None:
    ways = [way for way in (*cases.text_arguments(), *cases.properties()) if any(map(way[0].__contains__, parts))]
    longest_ms = 0.0
    with _fake_service() as (socket_path, _, longest):
        for name, call_with in ways:
            for text in cases.hard_texts(length):
                _send(socket_path, call_with(text))
                stall = longest()
                longest_ms = max(longest_ms, stall.held_ms)
                if stall.held_ms >= REPORTED_MS:
                    print(f"{name:40} {text[:10]!a:28} GIL {stall.held_ms:5.0f} ms  [{stall.where}]", flush=True)
    print(f"{len(ways)} arguments and properties, {len(cases.UNITS)} texts each: at most {longest_ms:.0f} ms")


def main() -> None:
    """Run the benchmark, and print a line for each case."""
    parser = argparse.ArgumentParser(prog="requests", description=__doc__.partition("\n")[0])
    parser.add_argument("parts", nargs="*", metavar="CASE", default=[""], help="a part of the names to select")
    parser.add_argument("--callers", type=int, default=1)
    parser.add_argument("--nodes", type=int, default=0)
    parser.add_argument("--texts", type=int, metavar="LENGTH")
    arguments = parser.parse_args()
    names = [name for name in cases.LARGEST if any(part in name for part in arguments.parts)]
    if arguments.texts:
        _hard_texts(arguments.texts, arguments.parts)
    elif arguments.nodes:
        _on_nodes(names, arguments.callers, arguments.nodes)
    else:
        _on_fake_cluster(names, arguments.callers)


if __name__ == "__main__":
    main()
