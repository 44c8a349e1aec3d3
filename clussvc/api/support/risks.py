"""The sets of risks that requests declare."""

from __future__ import annotations

from typing import Final

from clussvc.model.security.risks import RiskKind

Risks = tuple[RiskKind, ...]

HARMLESS: Final[Risks] = ()
"""The risks of a request that has none."""
ANY_RISK: Final[Risks] = tuple(RiskKind)
"""Every kind of risk."""
OUTAGE: Final[Risks] = (RiskKind.STOPS_SERVICE, RiskKind.LOSES_DATA)
"""The risks of a request that can stop or move a group. The service simulates it first."""
NODE_OUTAGE: Final[Risks] = (*OUTAGE, RiskKind.LOSES_QUORUM)
DATA_LOSS: Final[Risks] = (RiskKind.LOSES_DATA,)
"""The risks of a request that can discard data."""
LESS_PROTECTION: Final[Risks] = (RiskKind.WEAKENS_PROTECTION,)
"""The risks of a request after which a failure does more harm."""
DISCLOSURE: Final[Risks] = (RiskKind.WIDENS_ACCESS,)
"""Of a request that can remove the mark of a secret."""
WITNESS_RISKS: Final[Risks] = (RiskKind.WEAKENS_PROTECTION, RiskKind.LOSES_QUORUM)
