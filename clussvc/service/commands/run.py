"""The commands ``run``, ``launch`` and ``handover``: the life of the service's process, around the daemon."""

from __future__ import annotations

import argparse
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from clussvc.model.errors import ClusterError
from clussvc.service.commands.arguments import LEVELS, make_parser
from clussvc.service.commands.cleanup import remove_state
from clussvc.service.start_flags import StartFlags
from clussvc.setup.node_config import NodeConfig, read_node_config

if TYPE_CHECKING:
    from clussvc.service.daemon import ClusterService
    from clussvc.setup.bootstrap import Bootstrap
    from clussvc.setup.start_request import Requester


BROKEN_INVARIANT = 70
"""Exit code after a fatal internal error (EX_SOFTWARE of sysexits)."""


def _survive_hangup() -> None:
    """Continue after the loss of the terminal. Unlike SIG_IGN, a handler is not inherited by other programs."""
    signal.signal(signal.SIGHUP, lambda *_: None)


def _flags_of(options: argparse.Namespace) -> StartFlags:
    flags = StartFlags(**{name: getattr(options, name) for name in StartFlags.__dataclass_fields__})
    flags.validate()
    return flags


def _checked_node_config(path: Path) -> NodeConfig:
    from clussvc.setup.bootstrap import read_bootstrap

    file = read_node_config(path)
    members = read_bootstrap(file).members
    if file.node_id not in members:
        known = ", ".join(f"{number} ({member[0]})" for number, member in sorted(members.items()))
        reason = f"node_id is {file.node_id}, but this machine was set up as one of the nodes {known}"
        raise ClusterError("node-file-bad", f"{path}: {reason}")
    return file


def launch_service(options: argparse.Namespace) -> int:
    """Start the service in the background."""
    _survive_hangup()
    from clussvc.setup import launcher

    _flags_of(make_parser().parse_args(["run", *options.switch]))
    print(launcher.launch(options.config, _checked_node_config(options.config), options.switch), end="")
    return 0


def run_service(options: argparse.Namespace) -> int:
    """Run the service until it stops, and return the exit code."""
    _survive_hangup()
    import structlog

    from clussvc.service.hot_restart import run_again
    from clussvc.setup.bootstrap import service_lock
    from clussvc.setup.start_request import Requester
    from clussvc.system.service_log.log import configure

    file = _checked_node_config(options.config)
    _flags_of(options)
    threading.excepthook = _die_with_thread
    with service_lock(file.data):
        # Read the file again: before the lock was taken, the node may have been cleaned up and set up as another one.
        file = read_node_config(options.config)
        requester = Requester(file.data)
        if requester.switches:
            options = make_parser().parse_args([*_lasting_arguments(options), *requester.switches])
        level = "debug" if options.debug else LEVELS.get(options.loglevel, options.loglevel)
        events = configure(file.data / "service.log", level=level, fields={"cluster": file.cluster, "node": file.node})
        log = structlog.get_logger()
        try:
            node = _serve(options, file, requester)
        except ClusterError as error:
            log.critical("service.refused", because=error.message, code=error.code)
            requester.failed(error)
            raise
        except Exception:
            # The main loop hit a broken invariant. Whatever could be stopped cleanly has been stopped.
            log.critical("service.dies", because="the main loop raised an exception", exc_info=True)
            return BROKEN_INVARIANT
        finally:
            events.close()
    if (node.forces_quorum or node.needs_conversion) and not node.was_signalled:
        run_again(_lasting_arguments(options))
    if node.evicted_because:
        print(f"clussvc: {node.evicted_because}; its cluster state is being removed", file=sys.stderr)
        remove_state(options.config)
    return 0


def _lasting_arguments(options: argparse.Namespace) -> list[str]:
    """Return the command line of this service without its recovery switches."""
    arguments = ["run", "--config", str(options.config), "--loglevel", "debug" if options.debug else options.loglevel]
    if options.nogroupinfoevtlogging:
        arguments.append("--nogroupinfoevtlogging")
    return arguments


def _serve(options: argparse.Namespace, file: NodeConfig, requester: Requester) -> ClusterService:
    """Run the service under its lock, and return it when it has stopped."""
    import structlog

    from clussvc.migrations.start.conversion import convert_locally
    from clussvc.service.daemon import ClusterService
    from clussvc.service.hot_restart import take_over
    from clussvc.setup.bootstrap import kill_orphaned_monitors, read_bootstrap
    from clussvc.setup.waiting import reporting_waits

    log = structlog.get_logger()
    flags = _flags_of(options)
    for reason in flags.without_effect:
        log.info("service.switch", because=reason)
    bootstrap = read_bootstrap(file)
    lost_log = ""
    handover = take_over()
    try:
        if handover:
            # An in-place restart repeats the command line, but must not repeat a recovery.
            flags = StartFlags(nogroupinfoevtlogging=flags.nogroupinfoevtlogging)
            bootstrap, unconverted = convert_locally(file, bootstrap)
            if unconverted is not None:
                raise ClusterError("handover-failed", "the stored data must be converted first; start the service")
        else:
            with reporting_waits(file, requester.started) as on_wait:
                bootstrap, lost_log = _prepare_start(file, bootstrap, flags, on_wait)
            if ended := kill_orphaned_monitors(file.run):
                log.warning("service.leftovers", monitors=ended)
        node = ClusterService(options.config, file, bootstrap, flags, lost_log=lost_log, handover=handover)
    except OSError as error:
        raise ClusterError("write-failed", f"cannot use {error.filename or file.data}: {error.strerror}") from error
    reason = node.serve(requester.started)
    log.info("service.stopped", because=node.evicted_because or reason)
    if node.forces_quorum:
        alone = StartFlags(forcequorum=(node.node_name(),))
        _prepare_start(file, read_bootstrap(file), alone, requester.started)
    return node


def _prepare_start(
    file: NodeConfig, bootstrap: Bootstrap, flags: StartFlags, on_wait: Callable[[str], None]
) -> tuple[Bootstrap, str]:
    """Apply the start flags before the service starts.

    Return the bootstrap record and, if the node must start without a log, the reason why its log is unusable.
    """
    from clussvc.migrations.sentences.translation import as_of_level_4
    from clussvc.migrations.start.conversion import convert, convert_locally
    from clussvc.setup.clone_check import refuse_clone
    from clussvc.setup.forced_start import discard_overruled_log, force_quorum, reset_log
    from clussvc.setup.rollback_detection import refuse_outdated

    lost_log = ""
    if not flags.observer_flag:
        refuse_outdated(file)
        refuse_clone(file)
        bootstrap = discard_overruled_log(file, bootstrap)
    bootstrap, unconverted = convert_locally(file, bootstrap)
    if unconverted is not None and flags.observer_flag:
        raise ClusterError(
            "switch-refused",
            f"--{flags.observer_flag} cannot show the data of an earlier release; start the service without it, or with"
            " --forcequorum if the quorum is lost",
        )
    if unconverted is not None:
        forced, reset = flags.forcequorum, flags.resetquorumlog
        return convert(file, bootstrap, unconverted, forced=forced, reset_log=reset, on_wait=on_wait), ""
    if flags.resetquorumlog:
        bootstrap, lost_log = reset_log(file, bootstrap)
    if flags.forcequorum:
        bootstrap = force_quorum(file, bootstrap, flags.forcequorum, translate=as_of_level_4, on_wait=on_wait)
    return bootstrap, lost_log


def _die_with_thread(ended: threading.ExceptHookArgs) -> None:
    """Exit the process when one of its threads dies of an exception.

    A service that has lost a thread, such as that of the heartbeats or streams, would still consider itself alive. Once
    it has exited, the other nodes take over.
    """
    import structlog

    name = ended.thread.name if ended.thread else "a thread"
    trace = "".join(traceback.format_exception(ended.exc_type, ended.exc_value, ended.exc_traceback))
    structlog.get_logger().critical("service.dies", because=f"{name} ended with an exception", exception=trace)
    os._exit(BROKEN_INVARIANT)


def check_handover(options: argparse.Namespace) -> int:
    """Check that this release can take over from the calling service, and print its protocol version."""
    import clussvc.service.daemon  # noqa: F401 -- find import errors before the restart, and warm the cache
    from clussvc.migrations.in_place_restart import check_running_service
    from clussvc.service.hot_restart import PROTOCOL_VERSION

    check_running_service(os.getppid())
    print(PROTOCOL_VERSION)
    return 0
