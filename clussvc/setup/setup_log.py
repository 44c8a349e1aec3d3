"""Setup log: records when this machine was made a node or cleaned up.

The file is outside the data directory, because a failed setup may never create that directory.
"""

from __future__ import annotations

import contextlib
import os
import shlex
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from clussvc.model.security.redaction import without_secrets
from clussvc.model.service_log.lines import stamp
from clussvc.model.user_input.text import sanitize
from clussvc.setup.node_config import DEFAULT_FILE

DEFAULT_PATH: Final = "/var/log/clussvc-setup.log"
SETUP_LOG_BYTES_MAX: Final = 1 << 20


def log_setup(config_path: Path, argv: Sequence[str], outcome: str) -> None:
    """Append one line. Test nodes with a non-default configuration file log only if CLUSSVC_SETUP_LOG is set."""
    path = os.environ.get("CLUSSVC_SETUP_LOG") or (DEFAULT_PATH if config_path == DEFAULT_FILE else "")
    if path:
        line = f"{stamp(time.time_ns() // 1_000_000)}Z uid={os.getuid()} clussvc {shlex.join(argv)}: {outcome}"
        with contextlib.suppress(OSError):
            if os.path.getsize(path) > SETUP_LOG_BYTES_MAX:
                os.replace(path, f"{path}.1")
        with (
            contextlib.suppress(OSError),
            open(os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600), "w") as log,
        ):
            print(sanitize(without_secrets(line, ()), keep=""), file=log)
