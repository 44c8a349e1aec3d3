"""Searches the packets of a lab machine for a text."""

import contextlib
import subprocess
import sys
from types import SimpleNamespace

_TAP = """
import select, socket, sys
SO_RCVBUFFORCE, ALL_PROTOCOLS = 33, socket.htons(3)
tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, ALL_PROTOCOLS)
tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 128 << 20)
print("ready", flush=True)
size = found = 0
while select.select([tap, sys.stdin], [], [])[0] != [sys.stdin]:
    packet = tap.recv(1 << 17)
    size += len(packet)
    found += sys.argv[1].encode() in packet
print(size, found)
"""


@contextlib.contextmanager
def wiretap(node, text):
    """Yield an object that after the block has the ``size`` of the machine's traffic, and whether it ``has_text``."""
    seen = SimpleNamespace()
    words = node.enter(sys.executable, "-IS", "-c", _TAP, text)
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as tap:
        assert "ready\n" == tap.stdout.readline()
        yield seen
        size, found = map(int, tap.communicate()[0].split())
        seen.size, seen.has_text = size, found > 0
