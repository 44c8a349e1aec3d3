"""Whether the RabbitMQ of a node can start with a broker's data.

RabbitMQ supports no downgrade. A new release series requires feature flags that its predecessor must have enabled. The
cluster never enables one itself, because that cannot be undone, and nodes with an older version may not know it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from clussvc.system.guarded import GuardedPath

LAST_SERIES_OF_3: Final = (3, 13)
ENABLE: Final = "run 'rabbitmqctl enable_feature_flag all' with the script in Folder"


def installed_series(server: str) -> str:
    """Return the release series of the program rabbitmq-server, such as 3.10; empty if it is unknown."""
    for path in (GuardedPath(server).resolve().parents[1] / "plugins").glob("rabbit_common-*"):
        if series := re.search(r"\d+\.\d+", path.name):
            return series[0]
    return ""


def disabled_flags(listing: str) -> tuple[str, ...]:
    """Return the stable flags that are disabled, from ``rabbitmqctl list_feature_flags name state stability``."""
    return tuple(sorted(re.findall(r"^(\w+)\s+disabled\s+(?:stable|required)$", listing, re.MULTILINE)))


def upgrade_problems(installed: str, recorded: str, disabled: Sequence[str]) -> list[str]:
    """Return why the installed series may not start with data of the recorded one."""
    new, old = (tuple(map(int, re.findall(r"\d+", series))) for series in (installed, recorded))
    if len(new) != 2 or len(old) != 2 or new == old:
        return []
    if new < old:
        remedy = "upgrade this node, because RabbitMQ cannot be downgraded"
    elif old < LAST_SERIES_OF_3 and new > (old[0], old[1] + 1):
        remedy = f"upgrade to {old[0]}.{old[1] + 1} first, because no release series can be skipped"
    elif disabled:
        remedy = f"first {ENABLE}, to enable {', '.join(disabled)}"
    else:
        return []
    return [
        f"this node has RabbitMQ {installed}, and the data are from {recorded}: {remedy}. Clear Version to try anyway"
    ]
