"""The ``clussvc`` command: runs the service, creates or joins a cluster, and cleans up a node."""

from __future__ import annotations

import argparse
import atexit
import errno
import gc
import os
import sys
import time
from collections.abc import Callable, Mapping, Sequence

from clussvc.model.errors import ERROR_CODE_VARIABLE, ClusterError
from clussvc.service.commands.arguments import make_parser
from clussvc.service.commands.cleanup import clean_up_node, release_resources
from clussvc.service.commands.run import check_handover, launch_service, run_service
from clussvc.service.commands.setup import create_node, join_node, recover_node
from clussvc.service.commands.standalone import run_witness, survey_machine, try_resource
from clussvc.service.start_flags import expand_flags
from clussvc.service.witness_daemon.arguments import with_default_action
from clussvc.setup.setup_log import log_setup
from clussvc.system.process.installation import resolve_own_release
from clussvc.system.requirements import check_platform

TRANSIENT_ERRNOS = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EADDRNOTAVAIL})
TRANSIENT_SQLITE_CODES = frozenset({8, 13})
"""SQLITE_READONLY and SQLITE_FULL. This module must load without sqlite3, to report that it is missing."""
TRANSIENT_PAUSE_S = 3.0
"""Delay before exiting after one of TRANSIENT_ERRNOS. By default systemd gives up after five starts within
ten seconds.
"""
STARTUP_GC_THRESHOLD = 50_000
"""GC threshold until the main loop starts. Imports create no garbage, and frequent collections take a tenth of the
start-up time.
"""

COMMANDS: Mapping[str, Callable[[argparse.Namespace], int]] = {
    "run": run_service,
    "launch": launch_service,
    "handover": check_handover,
    "create": create_node,
    "join": join_node,
    "recover": recover_node,
    "forcecleanup": clean_up_node,
    "release": release_resources,
    "witness": run_witness,
    "survey": survey_machine,
    "trial": try_resource,
}
"""The function of each command, which returns the exit code. ``demo`` is another program."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command. Exit codes: 0 success or clean stop, 1 a reported error, 2 bad arguments, 70 a broken
    invariant.
    """
    if arguments is None:
        resolve_own_release()
    args = list(sys.argv[1:] if arguments is None else arguments)
    if args[:1] == ["demo"]:
        return _demonstrate(args[1:])
    options = None
    try:
        options = make_parser().parse_args(expand_flags(args) if args[:1] == ["run"] else with_default_action(args))
        if arguments is None:
            _speed_up_imports()
        if options.command in ("run", "create", "join", "recover", "handover"):
            check_platform()
        status = COMMANDS[options.command](options)
        _log_setup(options, args, "done")
        return status
    except ClusterError as error:
        print(f"clussvc: {error}", file=sys.stderr)
        if os.environ.get(ERROR_CODE_VARIABLE):
            print(f"{ERROR_CODE_VARIABLE}={error.code}", file=sys.stderr)
        _log_setup(options, args, f"failed: {error}")
        if options is not None and options.command == "run" and is_transient(error):
            # Keep the service manager from exhausting its restart attempts within seconds.
            print("clussvc: this error may be temporary; start the service again", file=sys.stderr, flush=True)
            time.sleep(TRANSIENT_PAUSE_S)
        return 1


def _log_setup(options: argparse.Namespace | None, args: list[str], outcome: str) -> None:
    if options is not None and options.command in ("create", "join", "recover", "forcecleanup"):
        token = getattr(options, "token", None)
        log_setup(options.config, ["TOKEN" if arg == token else arg for arg in args], outcome)


def _demonstrate(args: list[str]) -> int:
    """Replace this process by the demo, which is a user interface and therefore is not imported by the service."""
    os.execv(sys.executable, [sys.executable, "-m", "cluster_cli.lab.demo_main", *args])  # noqa: S606


def is_transient(error: BaseException) -> bool:
    """Return whether the error may clear by itself, such as a full disk or an address that is not assigned yet."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, OSError) and cause.errno in TRANSIENT_ERRNOS:
            return True
        if getattr(cause, "sqlite_errorcode", 0) & 0xFF in TRANSIENT_SQLITE_CODES:
            return True
        cause = cause.__cause__
    return False


def _speed_up_imports() -> None:
    """Tune the interpreter for a fast start. Only for a process that runs nothing but this program."""
    gc.set_threshold(STARTUP_GC_THRESHOLD)
    atexit.register(gc.freeze)
    # structlog imports rich if it is installed. Our logs use no colours, and it would lock 5 MB in memory.
    sys.modules["rich"] = None  # type: ignore[assignment]


if __name__ == "__main__":
    sys.exit(main())
