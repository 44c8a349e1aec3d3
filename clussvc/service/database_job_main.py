"""The process that runs one PostgreSQL job. It reads the request from stdin, and writes its state to a file."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import sys
import traceback
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from clussvc.linux.files import replace_file
from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.jobs.job import Job, find_job
from clussvc.service.priority import reset_priority


def main() -> None:
    """Run the job. The only argument is the path of the state file."""
    reset_priority()
    os.umask(0o022)
    path = Path(sys.argv[1])
    try:
        outcome = {"result": _run(json.load(sys.stdin), path)}
    except ClusterError as error:
        outcome = {"error": error.message, "code": error.code}
    except OSError as error:
        outcome = {"error": str(error), "code": "failed"}
    except Exception as error:  # noqa: BLE001 -- the command must learn that the job has ended
        traceback.print_exc()
        outcome = {"error": f"{type(error).__name__}: {error}", "code": "internal-error"}
    _write(path, outcome)


def _run(request: Mapping[str, Any], path: Path) -> Any:
    function, exclusive = find_job(request["job"])
    values, other = (
        {name: tuple(value) if isinstance(value, list) else value for name, value in request[key].items()}
        for key in ("values", "other_values")
    )

    def progress(text: str) -> None:
        with contextlib.suppress(OSError):
            _write(path, {"progress": text})

    database = hashlib.sha256(str(values.get("Folder")).encode()).hexdigest()[:16]
    with path.with_name(f"{database}.lock").open("a+") as lock:
        if exclusive:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                running = Path(lock.name).read_text()
                raise ClusterError("job-running", f"{running} is still running. Repeat the command later") from None
            Path(lock.name).write_text(f"the job {request['job']} (process {os.getpid()})")
        context = Job(node=request["node"], values=values, other_values=other, progress=progress)
        return function(context, **request["arguments"])


def _write(path: Path, state: Mapping[str, Any]) -> None:
    replace_file(path, json.dumps(state).encode(), mode=0o600)


if __name__ == "__main__":
    main()
