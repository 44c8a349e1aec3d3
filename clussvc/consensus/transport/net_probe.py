"""Network probe: measures packet loss, latency, MTU and multicast to other machines with a UDP echo.

The echo replies only to datagrams that start with this measurement's nonce, never sends more than it received, and runs
only briefly.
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
"""Number of lost probes after which a path is known to be bad."""
ECHO_S: Final = 30.0
_ANSWER_BYTES: Final = 40
_SIZES: Final = {socket.AF_INET: (socket.IPPROTO_IP, 10, 14, 28), socket.AF_INET6: (socket.IPPROTO_IPV6, 23, 24, 48)}
"""For each family: the socket level, Linux's MTU_DISCOVER and MTU options, and the size of the headers."""
_NEVER_FRAGMENT: Final = 2


def start_echo(nonce: str, addresses: Sequence[str], port: int = 0) -> dict[str, int]:
    """Start the echo, and return its port at each address, or 0 where it cannot bind."""
    ports, answering = dict.fromkeys(addresses, 0), {}
    for address in addresses:
        with contextlib.suppress(OSError):
            own = _bound(address, port)
            ports[address], answering[own] = own.getsockname()[1], own
            if own.family == socket.AF_INET:
                answering[shared := _bound(GROUP, ports[address])] = own
                membership = socket.inet_aton(GROUP) + socket.inet_aton(address)
                shared.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
    threading.Thread(target=_echo, args=(nonce.encode(), answering), name="echo", daemon=True).start()
    return ports


def _echo(nonce: bytes, answering: Mapping[socket.socket, socket.socket]) -> None:
    until_s, waiting, numbered = time.monotonic() + ECHO_S, select.poll(), {each.fileno(): each for each in answering}
    for number in numbered:
        waiting.register(number, select.POLLIN)
    while (left_s := until_s - time.monotonic()) > 0:
        for number, _ in waiting.poll(left_s * 1000):
            with contextlib.suppress(OSError):
                data, sender = numbered[number].recvfrom(_ANSWER_BYTES)
                if data.startswith(nonce):
                    answering[numbered[number]].sendto(data, sender)
    for each in answering:
        each.close()


def probe_paths(nonce: str, paths: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Probe each path (``own`` address, ``address``, ``port``) and add the counts ``sent`` and ``lost``.

    If any probe returned, also add the median ``ms``, the ``mtu``, whether a packet of that size arrives ``whole``, and
    whether ``multicast`` works (IPv4 only).
    """
    with ThreadPoolExecutor(32, "sounding") as pool:
        return list(
            pool.map(lambda path: {**path, **_probe_path(nonce, path["own"], (path["address"], path["port"]))}, paths)
        )


def _probe_path(nonce: str, own: str, target: tuple[str, int]) -> dict[str, Any]:
    found: dict[str, Any] = {"sent": 0, "lost": 0}
    with contextlib.suppress(OSError), _bound(own, 0) as sock:
        times = []
        while found["sent"] < PROBES and found["lost"] < LOST_MAX:
            began_s, found["sent"] = time.monotonic(), found["sent"] + 1
            if _is_echoed(sock, f"{nonce}{found['sent']}", target, target[0]):
                times.append(time.monotonic() - began_s)
            else:
                found["lost"] += 1
        if times:
            if sock.family == socket.AF_INET:
                sock.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(own))
                found["multicast"] = any(_is_echoed(sock, nonce, (GROUP, target[1]), target[0]) for _ in range(TRIES))
            level, discover, option, headers = _SIZES[sock.family]
            sock.connect(target)
            sock.setsockopt(level, discover, _NEVER_FRAGMENT)
            mtu = min(sock.getsockopt(level, option), 65_000)
            whole = any(_is_echoed(sock, nonce.ljust(mtu - headers), target, target[0]) for _ in range(TRIES))
            found |= {"ms": round(statistics.median(times) * 1000, 2), "mtu": mtu, "whole": whole}
    return found


def _is_echoed(sock: socket.socket, text: str, to: tuple[str, int], by: str) -> bool:
    with contextlib.suppress(OSError):
        sock.sendto(text.encode(), to)
        until_s = time.monotonic() + WAIT_S
        while True:
            data, sender = sock.recvfrom(_ANSWER_BYTES)
            if data == text.encode()[:_ANSWER_BYTES] and sender[0] == by:
                return True
            if time.monotonic() > until_s:
                break
    return False


def _bound(address: str, port: int) -> socket.socket:
    sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, address == GROUP)
        sock.bind((address, port))
    except OSError:
        sock.close()
        raise
    sock.settimeout(WAIT_S)
    return sock
