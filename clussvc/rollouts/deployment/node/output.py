"""The output of a command, masked and bounded: a hook's goes to its resource's log, a one-off's to its caller."""

from __future__ import annotations

import contextlib
import json
import shutil
from pathlib import Path
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.model.objects.groups import INSTANCE_SIGN
from clussvc.monitor.logs.collector import FREE_BYTES_MIN
from clussvc.monitor.logs.resource_log import BURST_BYTES, ResourceLog
from clussvc.monitor.logs.secret_filter import SecretFilter
from clussvc.monitor.logs.spool import PipeReader
from clussvc.monitor.logs.store import StoredLog, store_directory
from clussvc.plugin.sdk.output_tail import with_output
from clussvc.rollouts.deployment.node.records import CommandRecord, Job

OUTPUT_BYTES_MAX: Final = 16 << 20
TAIL_LENGTH: Final = 4_096
QUOTE_LENGTH_MAX: Final = 900


class Output:
    """Masks two streams. Subclasses store them."""

    def __init__(self) -> None:
        self._filters = {"stdout": SecretFilter(), "stderr": SecretFilter()}

    def write(self, stream: str, data: bytes) -> None:
        """Add output. Empty data ends the stream."""
        masked = self._filters[stream].feed(data) if data else self._filters[stream].flush()
        if masked:
            self._store(stream, masked.decode(errors="replace"))

    def _store(self, stream: str, text: str) -> None:
        raise NotImplementedError


class CallerOutput(Output):
    """The output of a one-off command. It may be a database dump, so it stays out of the log, which viewers read."""

    def __init__(self, record: CommandRecord) -> None:
        super().__init__()
        self._record = record
        self._room_bytes = min(OUTPUT_BYTES_MAX, shutil.disk_usage(record.directory).free - FREE_BYTES_MIN)

    @property
    def is_truncated(self) -> bool:
        """Whether output was dropped."""
        return self._room_bytes < 0

    def _store(self, stream: str, text: str) -> None:
        line = json.dumps([stream, text]) + "\n"
        self._room_bytes -= len(line)
        if not self.is_truncated:
            with self._record.output.open("a") as file:
                file.write(line)


class HookOutput(Output):
    """The output of a hook. It has a log file of its own, because the monitor writes that of the program."""

    def __init__(self, run: Path, job: Job) -> None:
        super().__init__()
        self._directory = store_directory(run)
        self._stored = StoredLog(self._directory, ResourceId(f"{job.spec.resource}{INSTANCE_SIGN}hooks"))
        self._log = ResourceLog(PipeReader(), lambda: None)
        self._tail = ""

    def mark(self, text: str) -> None:
        """Log the start or the end of the hook."""
        self._log.add("cluster", text)
        self._flush()

    @property
    def last_line(self) -> str:
        """The last line that the hook has printed."""
        return self._tail.rstrip().rpartition("\n")[2]

    def quoted(self, reason: str) -> str:
        """Append the last lines to the reason of a failure."""
        return with_output(reason, self._tail, length_max=QUOTE_LENGTH_MAX)

    def _store(self, stream: str, text: str) -> None:
        self._tail = (self._tail + text)[-TAIL_LENGTH:]
        self._log.add("output", text)
        self._flush()

    def _flush(self) -> None:
        lines = self._log.take_lines(BURST_BYTES)
        with contextlib.suppress(OSError):  # A full disk must not interrupt a migration.
            self._directory.mkdir(0o700, exist_ok=True)
            if lines and shutil.disk_usage(self._directory).free >= FREE_BYTES_MIN:
                self._stored.append(lines)
