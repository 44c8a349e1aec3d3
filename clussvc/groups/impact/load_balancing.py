"""Warnings about an operation that leaves a load-balanced cluster, or one of its port rules, without a serving host."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.groups.impact.values import Caution
from clussvc.model.config import Config
from clussvc.state.farm_state import HostCondition, farms


def unserved_farms(before: Config, after: Config) -> Iterator[Caution]:
    """Warn if the last serving host would stop, although the farm is still meant to be online."""
    present = {each.resource.id: each for each in farms(before) if each.serving()}
    for then in farms(after) if present else ():
        now, name = present.get(then.resource.id), then.resource.name
        if now is None or not then.wanted or any(each.condition is HostCondition.PENDING for each in then.hosts):
            continue
        if not then.serving():
            text = f"{name} would accept no new clients at {then.properties.address} on any host."
            yield Caution(code="nlb-serves-nobody", text=text, risky=True)
            continue
        for rule in then.rules:
            if now.serving(rule) and not then.serving(rule):
                text = f"No host of {name} would accept new clients for port rule '{rule.title}'."
                yield Caution(code="nlb-rule-unserved", text=text, risky=True)
