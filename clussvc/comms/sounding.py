"""Measures the ways to other machines by datagrams that they send back: loss, time, size, multicast.

An echo answers only what begins with the word of this one measurement, never with more than it got, and not for long.
"""

from __future__ import annotations

import contextlib
import select
import socket
import statistics
import threading
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

GROUP: Final = "239.255.33.43"
PROBES: Final = 20
WAIT_S: Final = 0.3
TRIES: Final = 3
LOST_MAX: Final = 5
"""After so many the way is known to be bad."""
ECHO_S: Final = 30.0
_ANSWER_BYTES: Final = 40
_SIZES: Final = {socket.AF_INET: (socket.IPPROTO_IP, 10, 14, 28), socket.AF_INET6: (socket.IPPROTO_IPV6, 23, 24, 48)}
"""The level, Linux's options MTU_DISCOVER and MTU, and the bytes of the headers."""
_NEVER_FRAGMENT: Final = 2


def start_echo(word: str, addresses: Sequence[str], port: int = 0) -> dict[str, int]:
    """The port at each address; 0: it cannot be had."""
    ports, answering = dict.fromkeys(addresses, 0), {}
    for address in addresses:
        with contextlib.suppress(OSError):
            own = _bound(address, port)
            ports[address], answering[own] = own.getsockname()[1], own
            if own.family == socket.AF_INET:
                answering[shared := _bound(GROUP, ports[address])] = own
                membership = socket.inet_aton(GROUP) + socket.inet_aton(address)
                shared.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
    threading.Thread(target=_echo, args=(word.encode(), answering), name="echo", daemon=True).start()
    return ports


def _echo(word: bytes, answering: Mapping[socket.socket, socket.socket]) -> None:
    until_s, waiting, numbered = time.monotonic() + ECHO_S, select.poll(), {each.fileno(): each for each in answering}
    for number in numbered:
        waiting.register(number, select.POLLIN)
    while (left_s := until_s - time.monotonic()) > 0:
        for number, _ in waiting.poll(left_s * 1000):
            with contextlib.suppress(OSError):
                said, sender = numbered[number].recvfrom(_ANSWER_BYTES)
                if said.startswith(word):
                    answering[numbered[number]].sendto(said, sender)
    for each in answering:
        each.close()


def sound(word: str, ways: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Each way (``own`` address, ``address``, ``port``) with ``sent`` and ``lost``; if any came back also with their
    median ``ms``, whether a packet as large as ``mtu`` comes ``whole``, and whether ``multicast`` does (IPv4 only)."""
    with ThreadPoolExecutor(32, "sounding") as pool:
        return list(pool.map(lambda way: {**way, **_of(word, way["own"], (way["address"], way["port"]))}, ways))


def _of(word: str, own: str, there: tuple[str, int]) -> dict[str, Any]:
    found: dict[str, Any] = {"sent": 0, "lost": 0}
    with contextlib.suppress(OSError), _bound(own, 0) as line:
        times = []
        while found["sent"] < PROBES and found["lost"] < LOST_MAX:
            began_s, found["sent"] = time.monotonic(), found["sent"] + 1
            if _comes_back(line, f"{word}{found['sent']}", there, there[0]):
                times.append(time.monotonic() - began_s)
            else:
                found["lost"] += 1
        if times:
            if line.family == socket.AF_INET:
                line.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(own))
                found["multicast"] = any(_comes_back(line, word, (GROUP, there[1]), there[0]) for _ in range(TRIES))
            level, discover, option, headers = _SIZES[line.family]
            line.connect(there)
            line.setsockopt(level, discover, _NEVER_FRAGMENT)
            mtu = min(line.getsockopt(level, option), 65_000)
            whole = any(_comes_back(line, word.ljust(mtu - headers), there, there[0]) for _ in range(TRIES))
            found |= {"ms": round(statistics.median(times) * 1000, 2), "mtu": mtu, "whole": whole}
    return found


def _comes_back(line: socket.socket, text: str, to: tuple[str, int], by: str) -> bool:
    with contextlib.suppress(OSError):
        line.sendto(text.encode(), to)
        until_s = time.monotonic() + WAIT_S
        while True:
            said, sender = line.recvfrom(_ANSWER_BYTES)
            if said == text.encode()[:_ANSWER_BYTES] and sender[0] == by:
                return True
            if time.monotonic() > until_s:
                break
    return False


def _bound(address: str, port: int) -> socket.socket:
    made = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, address == GROUP)
        made.bind((address, port))
    except OSError:
        made.close()
        raise
    made.settimeout(WAIT_S)
    return made
