"""Decides whether a server that has recovered from a crash is certain to hold what its GTIDs say.

MariaDB guarantees that only for ordinary InnoDB transactions. Anything else since the baseline is a doubt. It is stored
with the data, and lasts until they are replaced by a clone or become those of the primary.
"""

from __future__ import annotations

import contextlib
import secrets
from typing import Final

from clussvc.plugin.data_warnings import list_names
from clussvc.resources.types.mariadb.integrity import lineage, xa
from clussvc.resources.types.mariadb.integrity.baseline import Baseline, catalog_digest, schema_digest
from clussvc.resources.types.mariadb.integrity.log_tail import LogTail, has_crashed, read_tail
from clussvc.resources.types.mariadb.integrity.tables import TableScanner
from clussvc.resources.types.mariadb.server.layout import Layout, sync_path
from clussvc.resources.types.mariadb.server.process import Server
from clussvc.resources.types.mariadb.server.session import SqlError

FILE: Final = "clussvc-doubt"
INTERRUPTED: Final = "its crash recovery was interrupted"
IN_XA: Final = "it crashed in a step of an XA transaction"
IN_STATEMENT: Final = "it crashed during DDL or another statement that is not transactional"
OTHER_LINEAGE: Final = "a server whose data were in doubt after a crash has been the primary"
_ROLLED_BACK: Final = 1402


class CrashCheck:
    """The check for one start of the server."""

    def __init__(self, layout: Layout) -> None:
        """Examine the files of the stopped server, because its recovery removes the traces."""
        self._layout = layout
        self._path = layout.data / FILE
        self._baseline = Baseline.load(layout.data)
        self._earlier_doubt = self._path.read_text(encoding="utf-8") if self._path.exists() else ""
        self.doubt = self._earlier_doubt
        """Why the data may differ from what the GTIDs say, or ""."""
        self._is_needed = bool(self.doubt) or has_crashed(layout.data)
        # A promotion settles IN_XA without clones, so it must not hide the doubts of a further crash.
        if self._is_needed and self.doubt in ("", IN_XA):
            self.doubt = self._examine_files()
            layout.write(self._path, self.doubt or INTERRUPTED)

    def conclude(self, server: Server, *, is_truncated: bool) -> None:
        """Examine the recovered server, and complete the XA transactions whose outcome it has logged."""
        if not self._is_needed:
            return
        tail = self._tail(server)
        prepared = xa.prepared(server.control)
        self._record(self.doubt or self._examine_server(server, tail, prepared) or self._earlier_doubt)
        if is_truncated:
            return  # A removed transaction may have used an id again.
        for xid in prepared:
            step = tail.last_steps.get(xid, xa.Step.PREPARE)
            if step is not xa.Step.PREPARE:
                _complete(server, step, xid)

    def compare_lineage(self, of_primary: str) -> None:
        """Doubt data of another lineage than the primary's."""
        if not self.doubt and of_primary != lineage.read(self._layout.data):
            self._record(OTHER_LINEAGE)

    def accept(self, server: Server) -> str:
        """Make these data the reference, for a promotion. Return the doubt if the replicas must be cloned."""
        doubt = self.doubt
        if not doubt:
            return ""
        prepared = xa.prepared(server.control)
        for xid, step in self._tail(server).last_steps.items():
            if step is xa.Step.PREPARE and xid not in prepared:
                with contextlib.closing(server.new_session()) as session:
                    xa.log_rollback(session, xid)
        is_settled = doubt == IN_XA
        if not is_settled:
            self._layout.write(self._layout.data / lineage.FILE, secrets.token_hex(8))
        self._record("")
        return "" if is_settled else doubt

    def _examine_files(self) -> str:
        data = self._layout.data
        unsafe = [table.name for table in TableScanner(data).scan() if table.is_damaged_by_crash]
        if unsafe:
            return f"it crashed with tables that are not InnoDB ({list_names(unsafe)})"
        if not self._baseline.file or not (data / self._baseline.file).exists():
            return "it crashed without a record of its state"
        return "" if schema_digest(data) == self._baseline.schema else IN_STATEMENT

    def _examine_server(self, server: Server, tail: LogTail, prepared: set[xa.Xid]) -> str:
        if not tail.is_transactional:
            return IN_STATEMENT
        try:
            if catalog_digest(server.control) != self._baseline.catalog:
                return IN_STATEMENT
        except SqlError as error:
            return f"its system tables could not be read after a crash ({error.message})"
        steps = dict.fromkeys(self._baseline.prepared, xa.Step.PREPARE) | tail.last_steps
        expected = {xid for xid, step in steps.items() if step is xa.Step.PREPARE}
        return "" if prepared == expected else IN_XA

    def _tail(self, server: Server) -> LogTail:
        return read_tail(self._layout.data, self._baseline.file, self._baseline.offset, server.logged(server.control))

    def _record(self, doubt: str) -> None:
        if doubt:
            self._layout.write(self._path, doubt)
        else:
            self._path.unlink(missing_ok=True)
            sync_path(self._layout.data)
        self.doubt = doubt


def _complete(server: Server, step: xa.Step, xid: xa.Xid) -> None:
    try:
        server.control.query(f"XA {step.value} {xid}")
    except SqlError as error:
        if error.number != _ROLLED_BACK:
            raise
