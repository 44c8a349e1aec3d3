"""What was done to make this machine a node, or none any more. It lies apart from the data, which may never be made."""

from __future__ import annotations

import contextlib
import os
import shlex
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from clussvc.model.log_lines import stamp
from clussvc.model.redaction import without_secrets
from clussvc.model.text import harmless
from clussvc.setup.node_file import DEFAULT_FILE

USUAL: Final = "/var/log/clussvc-setup.log"


def note_setup(node_file: Path, words: Sequence[str], outcome: str) -> None:
    """One line. Nodes for a trial, whose files are elsewhere, have such a log only where CLUSSVC_SETUP_LOG says."""
    path = os.environ.get("CLUSSVC_SETUP_LOG") or (USUAL if node_file == DEFAULT_FILE else "")
    if path:
        line = f"{stamp(time.time_ns() // 1_000_000)}Z uid={os.getuid()} clussvc {shlex.join(words)}: {outcome}"
        with (
            contextlib.suppress(OSError),
            open(os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600), "w") as log,
        ):
            print(harmless(without_secrets(line, ()), keep=""), file=log)
