"""The properties that declare a program's deployment hooks, and the settings that identify a release."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.user_input.config_files import files_in

HOOKS_LEVEL: Final = 4
PREPARE_COMMAND: Final = "PrepareCommand"
RELEASE_COMMAND: Final = "ReleaseCommand"
RELEASE_REPEATABLE: Final = "ReleaseRepeatable"
HOOK_TIMEOUT: Final = "HookTimeout"
IMAGE: Final = "Image"
TIMEOUT_S: Final = 900
TIMEOUT_S_MAX: Final = 86_400

_RELEASE_SETTINGS: Final = (
    PREPARE_COMMAND,
    IMAGE,
    "CommandLine",
    "CurrentDirectory",
    "User",
    "Group",
    "Environment",
    "SecretEnvironment",
)

Values = Mapping[str, PropertyValue]


def release_digest(values: Values) -> str:
    """Return a digest of the settings that may select a release or its database. Certificates and keys do not."""
    settings = [values.get(name) or "" for name in _RELEASE_SETTINGS]
    files = sorted((file.path, file.content) for _, file in files_in(values) if not _is_pem(file.content))
    return hashlib.sha256(json.dumps([settings, files]).encode()).hexdigest()


def _is_pem(content: str) -> bool:
    return content.lstrip().startswith("-----BEGIN ")


def timeout_of(values: Values) -> int:
    """Return the seconds that a hook may take."""
    return int(str(values.get(HOOK_TIMEOUT, TIMEOUT_S)))


def has_command(values: Values, name: str) -> bool:
    """Return whether a hook is set."""
    return bool(str(values.get(name, "")).strip())
