"""Starts this machine's service in the background: in its systemd unit, or else in a session of its own."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ERROR_CODE_VARIABLE, ClusterError
from clussvc.setup.bootstrap import service_lock
from clussvc.setup.node_config import DEFAULT_FILE, NodeConfig
from clussvc.setup.start_request import StartRequest
from clussvc.system.process.procfs import other_processes

START_TIMEOUT_S: Final = 120.0
STOP_TIMEOUT_S: Final = 120.0
POLL_S: Final = 0.1


def has_unit_file(config: Path) -> bool:
    """Return whether systemd runs this machine, and has the unit for this node configuration file."""
    units = (Path(prefix, "systemd/system/clussvc.service") for prefix in ("/etc", "/usr/lib"))
    return config == DEFAULT_FILE and Path("/run/systemd/system").is_dir() and any(unit.exists() for unit in units)


def is_outside_unit(config: Path) -> bool:
    """Return whether this service has a unit, but was started in another way."""
    return has_unit_file(config) and "/clussvc.service" not in Path("/proc/self/cgroup").read_text()


def launch(config: Path, file: NodeConfig, switches: Sequence[str]) -> str:
    """Stop the service if it runs, and start it once with these switches. Return what it still waits for.

    Raises ClusterError. After a failed start the unit is stopped, or systemd would retry without the switches.
    """
    uses_unit = _uses_unit(config)
    if uses_unit:
        _control_unit("stop")
    _stop_process(file.data)
    with service_lock(file.data):
        try:
            request = StartRequest(file.data, switches)
        except OSError as error:
            raise ClusterError("write-failed", f"cannot write in {file.data}: {error.strerror}") from error
    with contextlib.closing(request):
        if uses_unit:
            _control_unit("start", "--no-block")
        else:
            _spawn(config)
        try:
            return request.deliver(START_TIMEOUT_S)
        except ClusterError as error:
            if uses_unit:
                _systemctl("stop")
            _stop_process(file.data)
            raise ClusterError(error.code, f"{error.message.rstrip('.')}. The service is stopped") from error


def _systemctl(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["systemctl", *words, "clussvc"],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
        start_new_session=True,
    )


def _uses_unit(config: Path) -> bool:
    """Return whether a service manager is running, and has a unit for this node configuration file."""
    try:
        if config != DEFAULT_FILE:
            return str(config.absolute()) in _systemctl("show", "--property=ExecStart").stdout
        return _systemctl("show", "--property=LoadState", "--value").stdout.strip() not in ("", "not-found")
    except FileNotFoundError:
        return False


def _control_unit(verb: str, *options: str) -> None:
    result = _systemctl(verb, *options)
    if result.returncode:
        raise ClusterError("start-failed", f"systemctl could not {verb} clussvc: {result.stderr.strip()}")


def _spawn(config: Path) -> None:
    subprocess.Popen(
        [sys.executable, "-P", "-m", "clussvc.service.main", "run", "--config", str(config.absolute())],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        cwd="/",
        env={name: value for name, value in os.environ.items() if name != ERROR_CODE_VARIABLE},
        start_new_session=True,
    )


def _stop_process(data: Path) -> None:
    """Stop a service that runs outside the unit."""
    lock = (data / "lock").resolve()
    deadline_s = time.monotonic() + STOP_TIMEOUT_S
    for pid in other_processes():
        if _holds_lock(pid, lock):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
            while _holds_lock(pid, lock) and time.monotonic() < deadline_s:
                time.sleep(POLL_S)


def _holds_lock(pid: int, lock: Path) -> bool:
    try:
        descriptors = list(Path(f"/proc/{pid}/fd").iterdir())
    except OSError:
        return False
    for descriptor in descriptors:
        with contextlib.suppress(OSError):
            # A container may have another file at the same path.
            is_lock = descriptor.readlink() == lock and descriptor.samefile(lock)
            if is_lock and "FLOCK" in Path(f"/proc/{pid}/fdinfo/{descriptor.name}").read_text():
                return True
    return False
