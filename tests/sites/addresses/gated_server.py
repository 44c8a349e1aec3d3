"""A resource script for tests: a web server whose start and stop wait while a gate file exists.

It answers with the name of its node, on port 80 of all IPv4 and IPv6 addresses.
"""

import os
import socket
import sys

SUSPENDABLE = True
PROGRAM = """
import socket, sys
listener = socket.create_server(("", 80), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    try:
        with listener.accept()[0] as client:
            client.settimeout(1)
            client.recv(4096)
            client.sendall(b"HTTP/1.1 200 OK\\r\\nConnection: close\\r\\n\\r\\n" + sys.argv[1].encode())
    except OSError:
        pass
"""


def _pass_gate(resource):
    resource.wait_until(lambda: not os.path.exists(resource.properties["Gate"]))


def online(resource):
    _pass_gate(resource)
    resource.start_process([sys.executable, "-Sc", PROGRAM, resource.node_name])
    resource.wait_until(lambda: is_alive(resource), every_ms=20)


def offline(resource):
    _pass_gate(resource)
    resource.stop_processes(1_000)


def looks_alive(resource):
    return True


def is_alive(resource):
    socket.create_connection(("127.0.0.1", 80), 5).close()
    return True
