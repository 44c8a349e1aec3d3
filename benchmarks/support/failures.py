"""Lets a benchmark continue with the other contenders when one of them fails."""

from __future__ import annotations

import contextlib
import traceback
from collections.abc import Iterator


class Failures:
    """The contenders or parts of a run that have failed."""

    def __init__(self) -> None:
        self.names: list[str] = []

    @contextlib.contextmanager
    def contained(self, name: str) -> Iterator[None]:
        """Report an exception of the block instead of raising it. An interruption still ends the run."""
        try:
            yield
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            print(f"{name}: failed, so its figures are incomplete or missing", flush=True)
            self.names.append(name)

    @property
    def exit_code(self) -> int:
        return int(bool(self.names))
