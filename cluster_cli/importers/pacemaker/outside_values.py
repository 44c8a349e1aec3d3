"""Parameters whose values are not in the file: secrets of ``cibsecret``, and those that a tool has masked."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from typing import Final

from cluster_cli.importers.pacemaker.plan import ImportPlan

_CIB_SECRET: Final = "lrm://"  # noqa: S105 -- the placeholder, not a secret
_SECRETS: Final = "/var/lib/pacemaker/lrm/secrets"


def without_outside_values(
    plan: ImportPlan, primitive: str, kind: str, name: str, parameters: Mapping[str, str]
) -> dict[str, str]:
    """Return the parameters that have real values, and report how to set the others on the imported object."""
    kept = {}
    for key, value in parameters.items():
        if value != _CIB_SECRET and not re.fullmatch(r"\*{3,}", value):
            kept[key] = value
            continue
        file = f"{_SECRETS}/{primitive}/{key}" if value == _CIB_SECRET else "FILE"
        command = shlex.join(["cluster", kind, "set", name, "--secret-file", f"{key}={file}"])
        plan.report(name, f"it is disabled, because the value of {key} is not in the file; set it with: {command}")
    return kept
