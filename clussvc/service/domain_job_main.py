"""The process that runs one job of ``cluster file-server``. It reads the request from stdin, and writes the outcome to
a file. The request may hold an administrator's password, and is not stored.
"""

from __future__ import annotations

import json
import os
import sys
import traceback
from pathlib import Path
from typing import Any

from clussvc.linux.files import replace_file
from clussvc.model.errors import ClusterError
from clussvc.resources.types.shares.domain.jobs import run_job
from clussvc.service.priority import reset_priority


def main() -> None:
    """Run the job. The only argument is the path of the state file."""
    reset_priority()
    os.umask(0o022)
    path = Path(sys.argv[1]).absolute()
    outcome: dict[str, Any]
    try:
        outcome = {"result": run_job(json.load(sys.stdin))}
    except ClusterError as error:
        outcome = {"error": error.message, "code": error.code}
    except OSError as error:
        outcome = {"error": str(error), "code": "failed"}
    except Exception as error:  # noqa: BLE001 -- the command must learn that the job has ended
        traceback.print_exc()
        outcome = {"error": f"{type(error).__name__}: {error}", "code": "internal-error"}
    replace_file(path, json.dumps(outcome).encode(), mode=0o600)


if __name__ == "__main__":
    main()
