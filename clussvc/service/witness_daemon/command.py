"""The command ``clussvc witness``: runs the daemon, and manages the credentials of its clusters."""

from __future__ import annotations

import argparse
import logging
import os
import signal
import socket
import sys
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.service.witness_daemon.clients import Clients
from clussvc.service.witness_daemon.server import WitnessServer, log
from clussvc.service.witness_daemon.storage import Storage
from clussvc.system.files import sync_directory


def run_action(options: argparse.Namespace) -> None:
    """Perform the action of a parsed command line. Raises ClusterError."""
    try:
        data = _enter(options.data, create=options.action in ("run", "add"))
        if options.action == "run":
            _serve(data, options.address, options.port)
        elif options.action == "list":
            _list(data)
        else:
            _change(Clients(data), options.action, options.name.lower(), force=getattr(options, "force", False))
    except OSError as error:
        raise ClusterError("bad-directory", f"cannot use {options.data}: {error.strerror}") from error


def _enter(data: Path, *, create: bool) -> Path:
    """Initialise the data directory, and return its path from now on.

    Root continues as the owner of the directory, so that the daemon can read the new files. That user may be unable to
    reach the directory by its path, as with systemd's DynamicUser, so the path is then relative.
    """
    if create and not data.exists():
        data.mkdir(mode=0o700, parents=True, exist_ok=True)
        sync_directory(data.absolute().parent)
    owner = data.stat()
    if os.geteuid() == 0 and owner.st_uid != 0:
        os.chdir(data)
        os.setgroups([])
        os.setgid(owner.st_gid)
        os.setuid(owner.st_uid)
        data = Path()
    if create:
        Clients(data).initialise()
    return data


def _serve(data: Path, address: str, port: int) -> None:
    time = "" if "JOURNAL_STREAM" in os.environ else "%(asctime)s "  # The journal adds its own.
    logging.basicConfig(level=logging.INFO, format=f"{time}%(message)s", datefmt="%Y-%m-%dT%H:%M:%S%z")
    stop_signals = {signal.SIGTERM, signal.SIGINT}
    signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
    both = not address and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if both or ":" in address else socket.AF_INET
    try:
        listener = socket.create_server((address, port), family=family, dualstack_ipv6=both)
    except OSError as error:
        reason = os.strerror(error.errno) if error.errno and error.errno > 0 else "unknown address"
        raise ClusterError("listen-failed", f"cannot listen on {address or '*'}, port {port}: {reason}") from error
    server = WitnessServer(data, listener).http
    server.start()
    log.info("The witness is listening on port %d.", port)
    signal.sigwait(stop_signals)
    server.stop()


def _list(data: Path) -> None:
    clients, storage = Clients(data), Storage(data)
    names = clients.names()
    width = max(map(len, ["Cluster", *names]))
    print(f"{'Cluster':{width}}  Credentials  Decisions")
    for name in names:
        print(f"{name:{width}}  {len(clients.digests(name)):<11}  {storage.decisions(name)}")


def _change(clients: Clients, action: str, name: str, *, force: bool) -> None:
    if action == "add":
        print(clients.add(name).text)
        hint = "On a node, run: cluster quorum set-witness witness://THIS_HOST --credential-file FILE"
    elif action == "renew":
        print(clients.renew(name).text)
        hint = f"On a node, run 'cluster quorum set-witness-credential FILE'. Then run 'clussvc witness retire {name}'."
    elif action == "retire":
        clients.retire(name, force=force)
        hint = f"Only the newest credential of {name} is valid now."
    else:
        clients.remove(name)
        hint = f"{name} can no longer use this witness. Its decisions are kept."
    print(hint, file=sys.stderr)
