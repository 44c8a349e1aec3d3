"""The event ``nlb.health``, for changes that make the hosts of a farm accept or refuse new clients.

A stopped host, or one whose probe fails, keeps its resource online, so no other event says what the farm still serves.
Resources and nodes that fail, start or stop have events of their own.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.groups.farms import FarmHealthChanged, FarmHealthIs
from clussvc.model.records import Record
from clussvc.model.reports import Severity
from clussvc.nlb.config.properties import TYPE_NAME
from clussvc.state.farm_state import Farm, FarmHealth, HostCondition, farm_of
from clussvc.state.result import event_records
from clussvc.state.updates import SetResourceProperties, SetResourceWarning, Update

CAUSES_MAX: Final = 4


def farm_events(before: Config, after: Config, update: Update) -> tuple[Record, ...]:
    """Return an event if the update has changed the health of a farm, or which hosts serve."""
    if not isinstance(update, SetResourceProperties | SetResourceWarning):
        return ()
    resource = before.resources.get(update.resource)
    if resource is None or resource.type != TYPE_NAME:
        return ()
    base = resource.instance_of or resource.id
    old, new = (farm_of(each, each.resources[base]) for each in (before, after))
    if old is None or new is None or not (old.wanted and new.wanted) or _summary(old) == _summary(new):
        return ()
    causes = [each.cause for each in new.problems if each.cause != new.headline]
    hosts = sum(host.condition is not HostCondition.SPARE for host in new.hosts)
    message = FarmHealthChanged(
        farm=new.resource.name,
        serving=len(new.serving()),
        hosts=hosts,
        causes=tuple(causes[:CAUSES_MAX]),
        more_causes=len(causes[CAUSES_MAX:]),
    )
    return event_records(
        "nlb.health",
        message,
        kind="resource",
        subject=new.resource.name,
        because=FarmHealthIs(health=new.health.value, has_failed=new.health is FarmHealth.FAILED),
        severity=_severity(old, new),
    )


def _summary(farm: Farm) -> tuple[FarmHealth, list[str], set[str]]:
    return farm.health, farm.serving(), _unserved(farm)


def _unserved(farm: Farm) -> set[str]:
    return {rule.title for rule in farm.rules if not farm.serving(rule)}


def _severity(old: Farm, new: Farm) -> Severity:
    """Return a severity that causes a notification only if the farm has become worse."""
    if old.health is not FarmHealth.FAILED and (new.health is FarmHealth.FAILED or _unserved(new) - _unserved(old)):
        return Severity.ERROR
    worse = old.health is FarmHealth.OK or len(new.serving()) < len(old.serving())
    return Severity.WARNING if worse and new.health is FarmHealth.DEGRADED else Severity.INFORMATION
