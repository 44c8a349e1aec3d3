"""The two machines with their witness."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.hosts.machine import DebianMachine
from tests.machines.forming import witness_daemon
from tests.machines.pair import Pair


@contextmanager
def booted(directory: Path) -> Iterator[Pair]:
    """Boot machines that are not yet nodes. The witness's credential is in the file ``credential``."""
    with Pair(directory, DebianMachine) as pair, witness_daemon(pair) as credential:
        (directory / "credential").write_text(credential)
        yield pair
