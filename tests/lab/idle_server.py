"""A resource script: an echo server on port 7000 of all IPv4 and IPv6 addresses, for clients that mostly wait.

Its start waits while the file ``gate`` exists in the directory ``Folder``. Once it listens, it writes the time to the
file ``online`` there.
"""

import socket
import sys
import time
from pathlib import Path

SUSPENDABLE = True
PORT = 7000
PROGRAM = f"""
import resource, selectors, socket
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
listener = socket.create_server(("", {PORT}), family=socket.AF_INET6, dualstack_ipv6=True, backlog=4096)
selector = selectors.DefaultSelector()
selector.register(listener, selectors.EVENT_READ)
while True:
    for key, _ in selector.select():
        try:
            if key.fileobj is listener:
                selector.register(listener.accept()[0], selectors.EVENT_READ)
                continue
            if data := key.fileobj.recv(100):
                key.fileobj.sendall(data)
                continue
        except OSError:
            pass
        selector.unregister(key.fileobj).fileobj.close()
"""


def online(resource):
    folder = Path(resource.properties["Folder"])
    resource.wait_until(lambda: not (folder / "gate").exists(), every_ms=20)
    resource.start_process([sys.executable, "-Sc", PROGRAM])
    resource.wait_until(lambda: is_alive(resource), every_ms=5)
    (folder / "online").write_text(repr(time.time()))


def looks_alive(resource):
    return True


def is_alive(resource):
    socket.create_connection(("127.0.0.1", PORT), 5).close()
    return True
