"""A web server that names its node, and answers HTTP 500 while the file in its first argument exists.

After SIGTERM it accepts no clients, and exits after the number of seconds in its second argument, if there is one.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import sys
import threading
import time


def answer(connection: socket.socket, broken_mark: str) -> None:
    name = socket.gethostname().encode()
    with connection, contextlib.suppress(OSError):
        connection.settimeout(5)
        connection.recv(4_096)
        status = b"500 Broken" if os.path.exists(broken_mark) else b"200 OK"
        connection.sendall(b"HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s" % (status, len(name), name))


def main(broken_mark: str, stop_s: str = "0") -> None:
    with socket.create_server(("", 80), backlog=256) as listener:

        def stop(*_: object) -> None:
            listener.close()
            time.sleep(float(stop_s))
            sys.exit()

        signal.signal(signal.SIGTERM, stop)
        while True:
            connection, _ = listener.accept()
            threading.Thread(target=answer, args=(connection, broken_mark), daemon=True).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
