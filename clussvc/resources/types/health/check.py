"""Base class of the kinds of check."""

from __future__ import annotations

import threading
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import ClassVar

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.base import Resource

Values = Mapping[str, PropertyValue]


class Check(ABC):
    """One configured check. The constructor only parses the properties, and raises ValueError for a wrong Target."""

    options: ClassVar[tuple[str, ...]] = ()
    """The properties that only this kind reads."""

    def __init__(self, values: Values) -> None:
        self.values = values
        self.target = str(values["Target"]).strip()
        self.timeout_ms = int(str(values["Timeout"]))

    @abstractmethod
    def attempt(self, resource: Resource) -> str:
        """Check once, within the timeout. Return why the check does not pass, or "" if it does.

        Raises ClusterError or OSError if there is no result. That is a failure also for an inverted check.
        """

    def missing(self) -> Sequence[str]:
        """Return what this node lacks in order to run the check."""
        return ()

    def pause(self, wake: threading.Event, pause_s: float) -> None:
        """Wait for the next attempt. A kind that is notified of changes returns early."""
        wake.wait(pause_s)
