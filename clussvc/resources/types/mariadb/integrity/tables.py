"""Finds the tables that replication cannot protect, or applies slowly.

It reads the definitions in the .frm files. That also works for a stopped server, and waits for no lock.
"""

from __future__ import annotations

import contextlib
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from typing import Final

from clussvc.plugin.data_warnings import KEYLESS_TABLES, UNPROTECTED_TABLES, list_names
from clussvc.plugin.paths import GuardedPath

LARGE_BYTES: Final = 1 << 20
"""About 10,000 short rows. Without a key, a replica needs many seconds to change them all."""
INNODB: Final = "InnoDB"
MEMORY: Final = "MEMORY"
_ENGINES: Final = {
    6: MEMORY,
    9: "MyISAM",
    10: "MERGE",
    12: INNODB,
    16: "ARCHIVE",
    17: "CSV",
    18: "FEDERATED",
    19: "BLACKHOLE",
    42: "Aria",
}
_WITHOUT_FILES: Final = (MEMORY, "MERGE", "FEDERATED", "BLACKHOLE")
_SYSTEM_DATABASES: Final = ("mysql", "sys", "performance_schema")
_MAGIC: Final = b"\xfe\x01"
_HEADER_BYTES: Final = 64
_PARTITIONED: Final = 20
_ALLOWS_DUPLICATES: Final = 1
_ALLOWS_NULL: Final = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class Table:
    """A user's table."""

    name: str
    engine: str
    has_key: bool
    """Whether it has a primary key, or a unique one without NULL, which serves as such."""
    files: tuple[GuardedPath, ...]

    @property
    def is_damaged_by_crash(self) -> bool:
        """Whether it stores rows that a crash recovery does not reconcile with the binary log."""
        return self.engine not in (INNODB, *_WITHOUT_FILES)

    def size(self) -> int:
        """Return the bytes in its files."""
        total = 0
        for path in self.files:
            with contextlib.suppress(FileNotFoundError):
                total += path.lstat().st_size
        return total


class TableScanner:
    """Lists the tables of a data directory. It reads a database again only if its directory has changed."""

    def __init__(self, data: GuardedPath) -> None:
        self._data = data
        self._known: dict[tuple[str, int], list[Table]] = {}

    def scan(self) -> list[Table]:
        """Return the users' tables."""
        current = {}
        for name, changed_ns in databases(self._data).items():
            key = name, changed_ns
            if key in self._known:
                current[key] = self._known[key]
            elif name not in _SYSTEM_DATABASES:
                with contextlib.suppress(FileNotFoundError):
                    current[key] = _read_database(self._data / name)
        self._known = current
        return [table for tables in current.values() for table in tables]


def databases(data: GuardedPath) -> dict[str, int]:
    """Return the modification time of each database's directory, which every change of a table's definition sets."""
    times = {}
    for path in data.iterdir():
        if "." in path.name or path.name == "lost+found":
            continue
        with contextlib.suppress(OSError):  # The server cannot use what a refused link leads to.
            if path.is_dir():
                times[path.name] = path.stat().st_mtime_ns
    return times


def describe_risks(tables: Collection[Table], join: Callable[[list[str]], str] = list_names) -> dict[str, str]:
    """Return the text of each warning by its key; "" if no table causes it."""
    unprotected = sorted(f"{table.name} ({table.engine})" for table in tables if table.engine != INNODB)
    keyless = sorted(table.name for table in tables if not table.has_key and table.size() >= LARGE_BYTES)
    texts = {UNPROTECTED_TABLES: "", KEYLESS_TABLES: ""}
    if unprotected:
        texts[UNPROTECTED_TABLES] = (
            f"a crash or a restart can lose rows of tables that are not InnoDB, such as {join(unprotected)}."
            " Convert them: ALTER TABLE ... ENGINE=InnoDB"
        )
    if keyless:
        texts[KEYLESS_TABLES] = (
            f"large tables have no primary key: {join(keyless)}. A replica searches such a table for each changed row,"
            " which can delay a failover by minutes. Add one: ALTER TABLE ... ADD PRIMARY KEY"
        )
    return texts


def adoption_warnings(data: GuardedPath, join: Callable[[list[str]], str] = ", ".join) -> list[str]:
    """Return sentences that name every table at risk."""
    texts = describe_risks(TableScanner(data).scan(), join)
    return [text[0].upper() + text[1:] for text in texts.values() if text]


def _read_database(directory: GuardedPath) -> list[Table]:
    files: dict[str, list[GuardedPath]] = defaultdict(list)
    for path in directory.iterdir():
        files[path.stem.partition("#")[0]].append(path)  # A partition is in TABLE#P#NAME.ibd.
    files.pop("", None)  # The intermediate tables of ALTER TABLE begin with #sql.
    tables = []
    for stem, paths in files.items():
        with contextlib.suppress(OSError):
            table = _read_table(directory / f"{stem}.frm", paths)
            if table is not None:
                tables.append(table)
    return tables


def _read_table(definition: GuardedPath, files: Iterable[GuardedPath]) -> Table | None:
    """Read a .frm file. Return None for a view."""
    with definition.open("rb") as file:
        header = file.read(_HEADER_BYTES)
        if len(header) < _HEADER_BYTES or not header.startswith(_MAGIC):
            return None
        file.seek(int.from_bytes(header[6:8], "little"))
        keys = file.read(7).ljust(7, b"\0")
    engine = header[61] if header[3] == _PARTITIONED else header[3]
    key_count = keys[0]
    first_key_flags = keys[6]  # The server stores the best key first.
    has_key = key_count > 0 and not first_key_flags & (_ALLOWS_DUPLICATES | _ALLOWS_NULL)
    return Table(
        name=f"{_decode(definition.parent.name)}.{_decode(definition.stem)}",
        engine=_ENGINES.get(engine, "another engine"),
        has_key=has_key,
        files=() if has_key else tuple(files),
    )


def _decode(file_name: str) -> str:
    """Decode punctuation, such as @002d for a hyphen."""
    return re.sub("@([0-9a-c][0-9a-f]{3})", lambda code: chr(int(code[1], 16)), file_name)
