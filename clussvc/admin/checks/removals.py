"""Refusals of requests that would remove what does not exist, and would then be reported as done."""

from __future__ import annotations

from collections.abc import Iterable

from clussvc.model.config import Config
from clussvc.model.messages import Listed
from clussvc.model.objects.nodes import Node
from clussvc.model.reports import Report
from clussvc.model.resources.node_attributes import attributes_of
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.user_input.spelling import closest_name
from clussvc.model.win32 import Win32
from clussvc.state.apply.credentials.certificates import requires_record


def not_found(template: str, /, **fields: object) -> Report:
    """Return the refusal to remove something that does not exist."""
    return Report.of("not-found", Win32.NOT_FOUND, template, **fields)


def missing_attribute_refusal(node: Node, names: Iterable[str], *, transient: bool) -> Report | None:
    """Refuse to delete an attribute that the node does not have with that lifetime."""
    lifetime, other = ("transient", "permanent") if transient else ("permanent", "transient")
    present = attributes_of(node, transient=transient)
    for name in names:
        if name in present:
            continue
        if name in attributes_of(node, transient=not transient):
            template = "The attribute {name!r} of {node} is {other}, not {lifetime}; delete it as a {other} one."
            return not_found(template, name=name, node=node.name, other=other, lifetime=lifetime)
        return not_found(
            "Node {node} has no {lifetime} attribute {name!r}; it has: {known}.",
            node=node.name,
            lifetime=lifetime,
            name=name[:80],
            known=Listed(present, limit=12, empty="none"),
        )
    return None


def revocation_risks(config: Config, name: str) -> list[Risk] | Report:
    """Judge the revocation of a name. One without a listed certificate is mistyped, or has only unlisted ones."""
    listed = dict.fromkeys(certificate.name for certificate in config.certificates)
    if name.casefold() in map(str.casefold, listed):
        return []
    guess = _guess(name, listed)
    if requires_record(config):
        return not_found("There is no valid certificate of {name!r}{guess}.", name=name, guess=guess)
    text = (
        f"No certificate of {name!r} is listed{guess}. This revokes only unlisted ones with exactly that name, such as"
        " those that were issued without quorum."
    )
    return [Risk.of(RiskKind.WEAKENS_PROTECTION, "certificate-not-listed", text)]


def _guess(name: str, known: Iterable[str]) -> str:
    meant = closest_name(name, [*known])
    return f"; you may mean {meant}" if meant else ""
