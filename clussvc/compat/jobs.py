"""The node queries of packages that release 0.3.0 asks and answers."""

import importlib
from collections.abc import Mapping, Sequence
from typing import Any, Final

JOB_TOPICS: Final = {"postgresql": "database job", "file-server": "domain job"}
"""The topic for the jobs of a package, by its word. Its questions do not name the package."""
DISK_CHECK_TOPIC: Final = "mirror disk"
"""It is answered at once, and not by a job."""


def answer_disk_check(node_addresses: Sequence[str], question: Mapping[str, Any]) -> Mapping[str, Any]:
    """Pass that query to its package."""
    return dict(importlib.import_module("clussvc.resources.types.mirror.disk_check").answer(node_addresses, question))
