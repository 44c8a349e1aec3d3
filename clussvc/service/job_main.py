"""The process that runs one job of a package. It reads the request from stdin, and writes its state to a file.

The request may hold secrets, and is not stored.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import signal
import sys
import traceback
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, TextIO

from clussvc.admin.packages.discovery import broken
from clussvc.model.errors import ClusterError, error_text, exception_text
from clussvc.model.facts.resources.jobs import error_state
from clussvc.plugin.jobs import find_job
from clussvc.resources.manifests import PACKAGES
from clussvc.system import masking
from clussvc.system.files import replace_file
from clussvc.system.process.priority import reset_priority

IMPORT_LIMIT_S: Final = 60


def main(word: str) -> None:
    """Run a job of the package with that word. The first argument of the process is the path of the state file."""
    reset_priority()
    os.umask(0o022)
    path = Path(sys.argv[1]).absolute()
    try:
        _write(path, {"result": _run(word, json.load(sys.stdin), path)})
    except ClusterError as error:
        _write(path, error_state(error.code, error.message))
    except OSError as error:
        _write(path, {"error": error_text(error), "code": "failed"})
    except (Exception, SystemExit) as error:  # noqa: BLE001 -- the command must learn that the job has ended
        traceback.print_exc()
        _write(path, {"error": exception_text(error), "code": "internal-error"})


def _run(word: str, request: Mapping[str, Any], path: Path) -> Any:
    masking.protect_request(request)
    manifest = PACKAGES.manifest_of(word)
    if manifest is None:
        raise ClusterError("plugin-missing", f"the plug-in {word!r} is not installed on this node. Install its package")
    if manifest.problem:
        raise broken(manifest, manifest.problem)
    _limit_time(path, IMPORT_LIMIT_S)
    declared = find_job(manifest.package, request["job"])
    _limit_time(path, declared.limit_s)

    def progress(text: str) -> None:
        with contextlib.suppress(OSError):
            _write(path, {"progress": text})

    context = replace(declared.context.of(request, progress), find_type=_find_type)
    if not declared.exclusive:
        return declared.function(context, **request["arguments"])
    with path.with_name(f"{hashlib.sha256(context.subject.encode()).hexdigest()[:16]}.lock").open("a+") as lock:
        _acquire(lock, request["job"])
        return declared.function(context, **request["arguments"])


def _find_type(name: str) -> type:
    from clussvc.resources.catalogue import installed_types  # Most jobs need no type, and start faster without.

    return installed_types().find(name)


def _acquire(lock: TextIO, name: str) -> None:
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        running = Path(lock.name).read_text()
        raise ClusterError("job-running", f"{running} is still running. Repeat the command later") from None
    Path(lock.name).write_text(f"the job {name} (process {os.getpid()})")


def _limit_time(path: Path, limit_s: int) -> None:
    """Kill this process and its programs after that time. 0 means no limit."""

    def expire(_signal: int, _frame: object) -> None:
        _write(path, {"error": f"the job did not finish within {limit_s} s, and was killed", "code": "job-timeout"})
        os.killpg(os.getpid(), signal.SIGKILL)

    signal.signal(signal.SIGALRM, expire)
    signal.alarm(limit_s)


def _write(path: Path, state: Mapping[str, Any]) -> None:
    replace_file(path, json.dumps(state).encode(), mode=0o600)


if __name__ == "__main__":
    main(sys.argv[2])
