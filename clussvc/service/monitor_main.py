"""Entry point of a resource monitor process: ``python -m clussvc.service.monitor_main --fd N --run-folder P``.

The service starts it with one end of a socket pair. It imports little, since every node runs at least one monitor.
Resource types are preloaded in the background, so that no failover waits for them.

If the monitor crashes, faulthandler writes a stack trace of every thread to standard error.
"""

from __future__ import annotations

import argparse
import faulthandler
import gc
import os
import socket
import sys
import traceback
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

if __name__ == "__main__":
    # Imports create almost no garbage, and searching for it would take a tenth of the start-up time.
    gc.disable()

from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.monitor.calls.pool import STARTS_AT_ONCE
from clussvc.monitor.failsafe.dirty_marker import mark_clean
from clussvc.monitor.failsafe.fence_record import FenceRecorder
from clussvc.monitor.failsafe.last_will import ParentService, send_will
from clussvc.monitor.failsafe.self_fence import SelfFenceTimer
from clussvc.monitor.fencing.self_fence import SelfFenceMethod, fence_self, parse_methods
from clussvc.monitor.runner import ResourceMonitor
from clussvc.plugin.monitor_link.lease_shm import SharedLease
from clussvc.plugin.types.certificates import ServerCertificate
from clussvc.resources.catalogue import installed_types
from clussvc.system.process.priority import reset_priority
from clussvc.system.process.signals import disregard_stop_signals

FORK_SERVER: Final = (sys.executable, "-m", "clussvc.service.fork_server_main")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="clussvc-monitor", description="Resource monitor; started by clussvc.")
    parser.add_argument("--fd", type=int, required=True, help="inherited end of the socket pair to the service")
    parser.add_argument("--lease-fd", type=int, help="inherited shared memory in which the service writes the lease")
    parser.add_argument("--run-folder", type=Path, required=True, help="private directory of this monitor")
    parser.add_argument(
        "--parallel-starts", type=int, default=STARTS_AT_ONCE, help="entry points that may start at the same time"
    )
    parser.add_argument(
        "--self-fence", action="append", default=[], help="a method to fence this machine when resources do not stop"
    )
    parser.add_argument(
        "--release-budget", type=int, default=0, help="initial time limit for terminating everything, in ms"
    )
    parser.add_argument("--admin-socket", help="the service's socket, for types that run jobs")
    parser.add_argument("--key-file", type=Path, help="file with the cluster's secret key")
    return parser


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a monitor until its service is gone. Returns 0 if nothing was left running, and 3 otherwise."""
    options = _parser().parse_args(arguments)
    if options.admin_socket:
        os.environ["CLUSSVC_SOCKET"] = options.admin_socket
    service = ParentService()
    reset_priority()
    faulthandler.enable(file=os.dup(2), all_threads=True)  # Descriptor 2 becomes a pipe.
    if os.readlink("/proc/self") != str(os.getpid()):
        print(
            "/proc belongs to another PID namespace, so processes cannot be found; mount this namespace's /proc",
            file=sys.stderr,
        )
        return 2
    disregard_stop_signals()
    os.set_inheritable(options.fd, False)
    shared_lease = None
    if options.lease_fd is not None:
        shared_lease = SharedLease(options.lease_fd)
        os.close(options.lease_fd)
    run_directory: Path = options.run_folder.resolve()
    run_directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    catalogue = installed_types()
    methods = parse_methods(options.self_fence)
    with socket.socket(fileno=options.fd) as connection:
        monitor = ResourceMonitor(
            connection,
            run_directory,
            catalogue,
            fork_server=FORK_SERVER,
            shared_lease=shared_lease,
            starts_at_once=options.parallel_starts,
            self_fence=_make_self_fence(methods, options.release_budget, shared_lease, run_directory),
            keys=lambda: _secrets(options.key_file) if options.key_file is not None else [b""],
            issue_certificate=None if options.key_file is None else partial(_certificate, options.key_file.parent),
        )
        monitor.capture_output()
        try:
            status = monitor.run()
            leaves_will = status == 0 and monitor.service_died and not monitor.seems_to_serve()
            monitor.kill_workers()
            if leaves_will:
                mark_clean(run_directory.parent, run_directory.name)
                send_will(run_directory.parent, service)
        except BaseException:  # noqa: BLE001 -- the process ends right below
            traceback.print_exc()
            monitor.terminate_after_crash()
            status = 70
    monitor.stop_workers()
    monitor.finish_logs()
    monitor.remove_cgroups()
    # Hung threads must not keep the process alive.
    sys.stderr.flush()
    os._exit(status)


def _secrets(in_use: Path) -> list[bytes]:
    from clussvc.consensus.transport.key_ring import all_secrets  # A large import that few monitors need.

    return all_secrets(in_use)


def _certificate(keys: Path, identity: ServerIdentity) -> ServerCertificate:
    from clussvc.consensus.transport.key_ring import KeyRing
    from clussvc.service.pki.server_certificates import server_certificate

    return server_certificate(KeyRing.read(keys, ""), identity)


def _make_self_fence(
    means: tuple[SelfFenceMethod, ...], budget_ms: int, lease: SharedLease | None, run_directory: Path
) -> SelfFenceTimer:
    """Create the self-fence timer for the node file's methods, or else for those that the service arms later.

    The watchdog is left out: the service feeds it, and a dead service stops doing so anyway.
    """
    means = tuple(each for each in means if each.kind != "watchdog")
    recorder = FenceRecorder(run_directory)

    def methods() -> tuple[SelfFenceMethod, ...]:
        if lease is not None and lease.uses_sysrq:
            return (SelfFenceMethod(kind="sysrq"),)
        return means

    def is_enabled() -> bool:
        return bool(methods())

    def fence(reason: str) -> None:
        if not is_enabled():
            return
        recorder.begin(reason)
        fence_self(methods(), expire_watchdog=lambda: None, report=lambda one, what: recorder.log(f"{one}: {what}"))
        recorder.flush()

    if lease is None:
        return SelfFenceTimer(fence, lambda: budget_ms, is_enabled=is_enabled)
    return SelfFenceTimer(fence, lambda: lease.budget_ms or budget_ms, lease.now_ms, is_enabled)


if __name__ == "__main__":
    gc.freeze()
    gc.enable()
    sys.exit(main())
