"""Entry point of the fork server, which a resource monitor starts with a socket as standard input.

Its workers have the same command line.
"""

from __future__ import annotations

import codecs
import gc
import io
import multiprocessing
import os
import socket
import sys

if __name__ == "__main__":
    gc.disable()  # Imports create almost no garbage.

from clussvc.monitor.workers.fork_server import ForkServer
from clussvc.monitor.workers.type_proxy import shape_of
from clussvc.resources.catalogue import IN_WORKERS, installed_types
from clussvc.system.process.priority import reset_priority
from clussvc.system.process.signals import disregard_stop_signals


def main() -> None:
    """Serve the monitor until it is gone."""
    reset_priority()
    disregard_stop_signals()
    connection = socket.socket(fileno=os.dup(0))
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    if isinstance(sys.stdout, io.TextIOWrapper):  # What scripts print would otherwise stay in the buffer.
        sys.stdout.reconfigure(line_buffering=True, errors="backslashreplace")
    multiprocessing.set_start_method("fork")  # With any other, a child could not import the script.
    codecs.lookup("idna")  # Each worker would otherwise import it for its first connection.
    catalogue = installed_types()
    for name in IN_WORKERS:
        shape_of(catalogue.find(name))
    ForkServer(connection, catalogue).run()


if __name__ == "__main__":
    main()
