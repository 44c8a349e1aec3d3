"""The warnings by which a resource reports that a move or a stop would lose data, or that data were lost."""

from __future__ import annotations

from typing import Final

MOVE_LOSES_DATA: Final = "move-loses-data"
"""The code of a warning about data that only the current owner has. Its key is ``move-loses-data:NAME``."""
STOP_LOSES_DATA: Final = "stop-loses-data"
"""The code of a warning about data that even a restart on the same node loses. Its key is ``stop-loses-data:NAME``."""
RISK_CODES: Final = (MOVE_LOSES_DATA, STOP_LOSES_DATA)
DATA_LOST: Final = "data-lost"
"""The code of a warning that outlasts restarts and moves until an administrator clears it. Its key is
``data-lost:NAME``.
"""
DATA_LOST_LEVEL: Final = 5
"""The functional level from which ``apply`` keeps these warnings, and turns back a move that they overtake."""
