"""Risks: the consequences of a request that its caller has to accept before the service makes it."""

from __future__ import annotations

import re
import zlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum, unique
from typing import Any, Final

from clussvc.model.messages import Listed, Message
from clussvc.model.reports import Report
from clussvc.model.resources.data.data_risks import DATA_LOST
from clussvc.model.win32 import Win32

NEEDS_FORCE: Final = "needs-force"
"""The code of the refusal. Its field ``risks`` lists the risks that were not accepted."""
ALL: Final = "all"
"""Accepts every risk of a request."""
NOT_STRICT: Final = "not-strict"
"""The code of the risk that a database leaves strict mode."""
SENTENCES_MAX: Final = 20
"""A message counts the risks beyond these. Its field ``risks`` is complete."""


@unique
class RiskKind(StrEnum):
    """What is at stake."""

    LOSES_DATA = "loses-data"
    LOSES_QUORUM = "loses-quorum"
    STOPS_SERVICE = "stops-service"
    GAINS_PRIVILEGE = "gains-privilege"
    WIDENS_ACCESS = "widens-access"
    WEAKENS_PROTECTION = "weakens-protection"


@dataclass(frozen=True, slots=True, kw_only=True)
class Risk:
    """One consequence of a request. Field names are JSON keys."""

    kind: RiskKind
    code: str
    """The cause, such as ``deletes-running``."""
    id: str
    """Accepts only this risk. Figures in the text, such as a lag, can change without changing it."""
    text: str

    @classmethod
    def of(cls, kind: RiskKind, code: str, text: str) -> Risk:
        """Return the risk that these sentences describe."""
        checksum = zlib.crc32(re.sub(r"(?<![\w#-])[\d,.]+\b", "", text).encode(errors="replace"))
        return cls(kind=kind, code=code, id=f"{code}:{checksum:08x}", text=str(text))

    @classmethod
    def from_plain(cls, plain: Mapping[str, Any]) -> Risk:
        """Invert :meth:`to_plain`."""
        return cls(kind=RiskKind(plain["kind"]), code=plain["code"], id=plain["id"], text=plain["text"])

    def to_plain(self) -> dict[str, str]:
        """Return the risk as a client receives it."""
        return {"kind": self.kind.value, "code": self.code, "id": self.id, "text": self.text}


def kind_of_caution(code: str) -> RiskKind:
    """Return what a risky warning of an impact puts at stake. Most are about a service that stops."""
    kinds = {
        DATA_LOST: RiskKind.LOSES_DATA,
        "quorum-lost": RiskKind.LOSES_QUORUM,
        NOT_STRICT: RiskKind.WEAKENS_PROTECTION,
    }
    return kinds.get(code, RiskKind.STOPS_SERVICE)


def unaccepted(risks: Iterable[Risk], accepted: Collection[str]) -> list[Risk]:
    """Return the risks that are not accepted by their kind, code or id, each once."""
    return [risk for risk in dict.fromkeys(risks) if {ALL, risk.kind, risk.code, risk.id}.isdisjoint(accepted)]


def risks_report(risks: Sequence[Risk], remedy: str, code: str = NEEDS_FORCE) -> Report:
    """Return the refusal of these risks. ``remedy`` is a clause that says how to accept them."""
    message = Message(
        "{sentences} Nothing was changed; {remedy} to do it anyway.",
        sentences=Listed((risk.text for risk in risks), " ", limit=SENTENCES_MAX),
        remedy=remedy,
    )
    fields = {"risks": [risk.to_plain() for risk in risks]}
    return Report(code=code, status=Win32.CANCELLED, message=Message.of_parts(message.parts, fields))


def risk_refusal(risks: Iterable[Risk], accepted: Collection[str]) -> Report | None:
    """Return the refusal of a request that has not accepted all its risks."""
    left = unaccepted(risks, accepted)
    kinds = ", ".join(dict.fromkeys(f'"{risk.kind}"' for risk in left))
    return risks_report(left, f"add the argument accept=[{kinds}]") if left else None


def risks_in(report: Report) -> list[Risk]:
    """Return the risks for which a request was refused; none if it had another reason."""
    return [Risk.from_plain(risk) for risk in report.fields.get("risks", ())]


def forced_quorum_risk(nodes: Sequence[str]) -> Risk:
    """Return the risk of continuing with only these nodes. Without a running service, the command shows it."""
    text = (
        f"This forces quorum on {', '.join(nodes)}. All other nodes must be stopped or powered off, or groups can run"
        " twice and corrupt their data. Changes that only the other nodes have are lost."
    )
    return Risk.of(RiskKind.LOSES_DATA, "forces-quorum", text)
