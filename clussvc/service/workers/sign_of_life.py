"""The last sign of life: a record on disk from which the next service process learns when and why this one ended.

It is the content of the file that the health probe writes every few seconds anyway, so it costs no further write.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final

from clussvc.migrations.sentences.translation import read_text
from clussvc.model.facts.nodes.outages import OutageThenReboot, PowerLoss, SelfFenced, ServiceExit, WatchdogReset
from clussvc.model.facts.texts import facts_of, with_facts
from clussvc.model.outages.node import OpenOutage
from clussvc.model.ports.clock import Clock
from clussvc.monitor.failsafe.fence_record import last_self_fence
from clussvc.service.workers.health_probe import FILE_NAMES, WRITE_INTERVAL_S

UNCERTAINTY_MS: Final = round(1_000 * WRITE_INTERVAL_S)
REASON_LENGTH_MAX: Final = 500
FACTS_LENGTH_MAX: Final = 2_500
WATCHDOGS: Final = Path("/sys/class/watchdog")
CARD_RESET: Final = 0x20
"""The bit of a watchdog's ``bootstatus`` that says that it caused the last boot (WDIOF_CARDRESET)."""


class SignOfLife:
    """Composes the record of one service process."""

    def __init__(
        self, clock: Clock, boot: int, outage: Callable[[], OpenOutage | None], serving: Callable[[], bool]
    ) -> None:
        """``outage`` returns the node's current outage. ``serving`` is whether it has a lease."""
        self._clock, self._boot, self._outage, self._serving = clock, boot, outage, serving
        self._served_ms: int | None = None
        self.self_fence_reason = ""

    def compose(self) -> bytes:
        """Return the record for the present moment. May be called from any thread."""
        outage, now_ms = self._outage(), self._clock.now_ms()
        if outage is None and self._serving():
            self._served_ms = now_ms
        if outage is None and self._served_ms is not None:
            outage = OpenOutage(began_ms=self._served_ms, uncertainty_ms=UNCERTAINTY_MS, because="")
        if outage is None:
            return b""
        wall_ms = self._clock.wall_ms()
        record = {
            "boot": self._boot,
            "written_ms": wall_ms,
            "began_ms": wall_ms - (now_ms - outage.began_ms),
            "uncertainty_ms": outage.uncertainty_ms,
            "because": outage.because[:REASON_LENGTH_MAX],
            "planned": outage.planned,
            "self_fence": self.self_fence_reason[:REASON_LENGTH_MAX],
        }
        texts = {"because": outage.because, "self_fence": self.self_fence_reason}
        facts = facts_of(texts)
        record["facts"] = facts if len(json.dumps(facts)) <= FACTS_LENGTH_MAX else {}
        return json.dumps(record, ensure_ascii=False).encode(errors="replace") + b"\n"


def earlier_outage(
    directory: Path, clock: Clock, *, admitted_boot: int, machine_up_ms: int, watchdogs: Path = WATCHDOGS
) -> OpenOutage | None:
    """Return the outage that began with the end of the previous service process, if that left a record.

    ``admitted_boot`` is the last start of the service that joined the cluster. A record from before it is outdated.
    """
    records = _read(directory / each for each in FILE_NAMES)
    record = max(records, key=lambda each: (each["boot"], each["written_ms"]), default=None)
    if record is None or record["boot"] < admitted_boot:
        return None
    wall_ms, because = clock.wall_ms(), record["because"]
    age_ms = wall_ms - record["began_ms"]
    if age_ms < 0:
        return None  # The clock was set back, so the start of the outage is unknown.
    rebooted = machine_up_ms < wall_ms - record["written_ms"]
    ending, fence_reason = "", record["self_fence"]
    if not fence_reason and (fenced := last_self_fence(directory)) and fenced.at_ms >= record["began_ms"]:
        fence_reason = fenced.reason[:REASON_LENGTH_MAX]
    if rebooted and fence_reason:
        ending = SelfFenced(because=fence_reason)
    elif rebooted and _reset_by_watchdog(watchdogs):
        ending = WatchdogReset()
    elif not because:
        ending = PowerLoss() if rebooted else ServiceExit()
    # The outage had begun by the time of the boot or of this start.
    latest_ms = age_ms - machine_up_ms if rebooted else age_ms
    return OpenOutage(
        began_ms=clock.now_ms() - age_ms,
        uncertainty_ms=max(0, min(record["uncertainty_ms"], latest_ms)),
        because=OutageThenReboot(first=because, then=ending) if because and ending else because or ending,
        planned=record["planned"],
        crashed=bool(ending) and not record["planned"],
    )


def _read(paths: Iterable[Path]) -> list[dict[str, Any]]:
    """Return the complete records. A power loss may have cut one short."""
    numbers = dict.fromkeys(("boot", "written_ms", "began_ms", "uncertainty_ms"), int)
    types = numbers | {"because": str, "planned": bool, "self_fence": str}
    found = []
    for path in paths:
        with contextlib.suppress(OSError, ValueError), path.open("rb") as file:
            record = json.loads(file.readline(8_192))
            if isinstance(record, dict) and all(isinstance(record.get(key), kind) for key, kind in types.items()):
                found.append(_with_facts(record))
    return found


def _with_facts(record: dict[str, Any]) -> dict[str, Any]:
    """Give the reasons their facts. Release 0.5.0 stored none."""
    facts = record.get("facts")
    if isinstance(facts, dict):
        return with_facts(record, facts)
    return {**record, "because": read_text(record["because"], "OpenOutage.because")}


def _reset_by_watchdog(watchdogs: Path) -> bool:
    for path in watchdogs.glob("*/bootstatus"):
        with contextlib.suppress(OSError, ValueError):
            if int(path.read_text()) & CARD_RESET:
                return True
    return False
