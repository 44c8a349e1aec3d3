"""The updates that the check has found, which it keeps in the directory of its run."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Final

from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.model.patching.inventory import Updates
from clussvc.system.files import replace_file

_NAME: Final = "check.updates"


def save_updates(directory: Path, updates: Updates) -> None:
    """Write the file."""
    replace_file(directory / _NAME, json.dumps(to_json(updates)).encode(), mode=0o600, durable=True)


def load_updates(directory: Path) -> Updates | None:
    """Read the file, if the run has one."""
    path = directory / _NAME
    return from_json(Updates, json.loads(path.read_text())) if path.exists() else None
