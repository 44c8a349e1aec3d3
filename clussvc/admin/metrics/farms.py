"""The metrics of farms, which may serve without quorum."""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client.core import Metric

from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.admin.metrics.nlb import farm_families
from clussvc.diagnostics.status.farm_tolerance import farm_tolerance
from clussvc.groups.autonomy.observation import with_answering_hosts
from clussvc.model.config import Config
from clussvc.model.view import LiveView
from clussvc.state.farm_state import farms


def observed_farm_families(config: Config, view: LiveView, *, is_current: bool) -> Iterator[Metric]:
    """Yield the families. A node without quorum counts only its own hosts."""
    if not is_current:
        config = with_answering_hosts(config, view, ())
    yield from farm_families(config, known=is_current or bool(view.held))
    survived = [(farm.resource.name, farm_tolerance(config, farm).failures) for farm in farms(config)]
    text = "The further node failures after which the farm would still serve."
    yield FamilyBuilder(config.name).gauge("nlb_tolerated_failures", text, "farm", survived)
