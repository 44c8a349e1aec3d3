"""Availability probe: an HTTP client that sends requests continuously, and the calculation of outages from them.

As a program, it opens a new TCP connection many times a second, regardless of earlier attempts, and sends ``GET
/whoami`` with a short fixed timeout. Each attempt is written as one line of JSON. Times are CLOCK_MONOTONIC, which all
network namespaces of a host share.

The outage of a fault is the longest gap between two consecutive responses of which the second came after the fault. It
therefore starts at the last response before the fault, and its resolution is the interval between attempts.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import itertools
import json
import os
import signal
import socket
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO

RATE_HZ = 100
LIMIT_MS = 250
ANSWER_BYTES_MAX = 4_096


@dataclass(frozen=True, slots=True, kw_only=True)
class Attempt:
    """One request: its start and end (seconds of CLOCK_MONOTONIC), and the response if there was one."""

    begun_s: float
    ended_s: float
    answer: str | None
    """The response body, which names the server's node, or None if the attempt failed."""
    error: str = ""

    @property
    def node(self) -> str | None:
        """The node that responded."""
        return self.answer.split(" ", 1)[0] if self.answer else None


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """The interval between two consecutive responses."""

    before: Attempt
    after: Attempt

    @property
    def length_s(self) -> float:
        """Seconds without a response."""
        return self.after.ended_s - self.before.ended_s


def longest_gap(attempts: Iterable[Attempt], *, since_s: float, until_s: float = float("inf")) -> Gap | None:
    """Return the longest gap that ends after ``since_s`` and starts before ``until_s``, or None if there is none.

    Only a response closes a gap. A gap that was open at ``since_s`` counts in full.
    """
    answers = sorted((attempt for attempt in attempts if attempt.answer), key=lambda attempt: attempt.ended_s)
    gaps = [
        Gap(before=before, after=after)
        for before, after in itertools.pairwise(answers)
        if after.ended_s > since_s and before.ended_s < until_s
    ]
    return max(gaps, key=lambda gap: gap.length_s, default=None)


def settled(attempts: Sequence[Attempt], *, since_s: float, answers: int) -> bool:
    """Return whether the last ``answers`` attempts all started after ``since_s`` and all succeeded."""
    last = attempts[-answers:]
    return len(last) == answers and all(attempt.answer and attempt.begun_s > since_s for attempt in last)


def read_attempts(path: Path) -> list[Attempt]:
    """Read the attempts from a file that may still be growing. An incomplete last line is ignored."""
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [Attempt(**json.loads(line)) for line in lines]


class Prober:
    """Sends requests to one address continuously, and records the result of each."""

    def __init__(self, address: str, port: int, output: IO[str], *, limit_ms: int = LIMIT_MS) -> None:
        self._server = (address, port)
        self._output = output
        self._limit_s = limit_ms / 1000
        self._request = f"GET /whoami HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n".encode()
        self._running: set[asyncio.Task[None]] = set()

    async def run(self, rate_hz: int, ended: asyncio.Event) -> None:
        """Start an attempt every ``1/rate_hz`` seconds until ``ended`` is set, then wait for those in progress."""
        loop = asyncio.get_running_loop()
        due_s = loop.time()
        while not ended.is_set():
            task = loop.create_task(self._attempt())
            self._running.add(task)
            task.add_done_callback(self._running.discard)
            # After a stall, do not catch up with a burst of attempts.
            due_s = max(due_s + 1 / rate_hz, loop.time() - 0.05)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(ended.wait(), max(due_s - loop.time(), 0))
        await asyncio.gather(*self._running)

    async def _attempt(self) -> None:
        start_s = time.monotonic()
        answer, error = None, ""
        try:
            async with asyncio.timeout(self._limit_s):
                answer = await self._fetch()
        except TimeoutError:
            error = "timeout"
        except (OSError, ValueError) as problem:
            error = type(problem).__name__
        attempt = {"begun_s": start_s, "ended_s": time.monotonic(), "answer": answer, "error": error}
        self._output.write(json.dumps(attempt) + "\n")

    async def _fetch(self) -> str:
        loop = asyncio.get_running_loop()
        with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as client:
            client.setblocking(False)
            await loop.sock_connect(client, self._server)
            await loop.sock_sendall(client, self._request)
            received = b""
            while len(received) < ANSWER_BYTES_MAX and (chunk := await loop.sock_recv(client, ANSWER_BYTES_MAX)):
                received += chunk
        head, _, body = received.partition(b"\r\n\r\n")
        if not head.startswith(b"HTTP/1.1 200 ") or not body:
            raise ValueError("invalid response")
        return body.decode("ascii", "replace").strip()


async def probe(arguments: argparse.Namespace) -> None:
    """Send requests until SIGTERM, or until the lab closes the standard input."""
    ended = asyncio.Event()
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, ended.set)
    loop.add_reader(0, lambda: ended.set() if not os.read(0, 64) else None)
    with open(arguments.output, "w", buffering=1) as output:
        await Prober(arguments.address, arguments.port, output, limit_ms=arguments.limit_ms).run(arguments.rate, ended)


def main() -> None:
    """Run the probe on the client machine."""
    parser = argparse.ArgumentParser(description="Request /whoami from a web server many times a second.")
    parser.add_argument("--address", required=True)
    parser.add_argument("--port", type=int, default=80)
    parser.add_argument("--rate", type=int, default=RATE_HZ, help="attempts per second")
    parser.add_argument("--limit-ms", type=int, default=LIMIT_MS, help="timeout of one attempt")
    parser.add_argument("--output", required=True)
    # Leave Ctrl-C to the demo, which stops this program after reading its results.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    asyncio.run(probe(parser.parse_args()))


if __name__ == "__main__":
    main()
