"""The record of what ``cluster self-fence`` has armed on this machine, for the process that follows a service.

A watchdog keeps running through a crash or an in-place restart. Only this record shows that it is the cluster's own.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from clussvc.monitor.fencing.watchdog import Watchdog
from clussvc.system.files import replace_file
from clussvc.system.process.procfs import boot_id

FILE_NAME: Final = "self-fencing.json"


@dataclass(frozen=True, slots=True, kw_only=True)
class ArmedRecord:
    """The methods in use."""

    sysrq: bool = False
    watchdog: str = ""

    @property
    def entries(self) -> tuple[str, ...]:
        """The methods as ``self_fence`` in the node configuration file would name them."""
        watchdog = (f"watchdog:{self.watchdog}",) if self.watchdog else ()
        return (*watchdog, "sysrq") if self.sysrq else watchdog


def read_armed(run_dir: Path) -> ArmedRecord:
    """Return the record, which is empty after a reboot."""
    try:
        return ArmedRecord(**json.loads((run_dir / FILE_NAME).read_bytes())[boot_id()])
    except OSError, ValueError, KeyError, TypeError:
        return ArmedRecord()


def write_armed(run_dir: Path, record: ArmedRecord) -> None:
    """Store the record. Raises OSError."""
    if record == ArmedRecord():
        (run_dir / FILE_NAME).unlink(missing_ok=True)
    elif record != read_armed(run_dir):
        replace_file(run_dir / FILE_NAME, json.dumps({boot_id(): asdict(record)}).encode(), mode=0o600)


def disarm_recorded(run_dir: Path) -> None:
    """Stop the watchdog of a service that has ended. No resource may be running. Raises ClusterError or OSError."""
    device = read_armed(run_dir).watchdog
    if device:
        Watchdog(Path(device)).disarm()
    write_armed(run_dir, ArmedRecord())
