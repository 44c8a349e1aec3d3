"""A process without a handler for SIGUSR1, like MariaDB 11.8, stops waiting for a dead primary."""

import socket
import subprocess
import threading

from clussvc.resources.types.mariadb.replication.interruption import interrupt


def test_a_connection_that_gets_no_answer_is_aborted():
    stopped = threading.Event()
    # With a full backlog, the kernel drops further requests.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as silent, socket.create_connection(silent.getsockname()):
        port = silent.getsockname()[1]
        with subprocess.Popen(["bash", "-c", f"exec 3<>/dev/tcp/127.0.0.1/{port}"]) as child:
            threading.Thread(target=interrupt, args=(child.pid, child.pid, port, stopped)).start()
            try:
                assert 1 == child.wait(20)
            finally:
                stopped.set()
                child.kill()
