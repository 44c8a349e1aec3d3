"""The kinds of transaction that the writers run. Each stores its number in the table ``commits``."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from benchmarks.campaign.dialects import Dialect


@dataclass(frozen=True, slots=True)
class Transaction:
    """The statements for one number."""

    statements: Sequence[str]
    """Once these have succeeded, the number must never be lost."""
    afterwards: Sequence[str] = ()
    disconnects: bool = False


def _insert(number: int, payload_bytes: int = 200) -> str:
    return f"insert into commits values ({number}, repeat('x', {payload_bytes}))"


def small(dialect: Dialect, number: int) -> Transaction:
    return Transaction([_insert(number)])


def large(dialect: Dialect, number: int) -> Transaction:
    return Transaction([_insert(number, 2000)])


def rolled_back(dialect: Dialect, number: int) -> Transaction:
    return Transaction(["begin", _insert(number), "rollback"])


def two_phase(dialect: Dialect, number: int) -> Transaction:
    """A prepared transaction is a promise. Every 50th stays in doubt until the campaign commits it after the fault."""
    name = str(number)
    first_phase = dialect.prepare(name, _insert(number))
    if number % 50 == 0:
        return Transaction(first_phase, disconnects=True)
    return Transaction(first_phase, [dialect.commit_prepared(name)])


def long_running(dialect: Dialect, number: int) -> Transaction:
    """Replace a thousand rows, and stay open for two seconds."""
    fill = f"insert into bulk select {number} + seq, md5(concat(seq, {number})) from {dialect.thousand_rows}"
    return Transaction(["begin", _insert(number), "delete from bulk", fill, f"select {dialect.sleep}(2)", "commit"])


def schema_change(dialect: Dialect, number: int) -> Transaction:
    """Replace one of ten tables. A replica that misses a step differs, or stops at the next one."""
    table = f"changed_{number % 10}"
    return Transaction(
        [
            f"drop table if exists {table}",
            f"create table {table} (number bigint primary key)",
            f"alter table {table} add column added_{number} int",
            f"insert into {table} values ({number}, 1)",
            f"create index index_{number} on {table} (added_{number})",
            _insert(number),
        ]
    )
