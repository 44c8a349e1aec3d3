"""What a monitor has seen of the files that a program writes."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact


class WritesLocally(Fact, code="writes-locally"):
    """The program has written files below these directories of its node."""

    node: str
    directories: tuple[str, ...]

    def wording(self) -> str:
        return f"it writes to {', '.join(self.directories)}"
