"""The timeout of the watchdogs that ``cluster self-fence`` arms."""

import pytest

from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import AUTOMATIC_DELAY, Group
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.settings import LAN
from clussvc.quorum.membership.self_fencing import watchdog_timeout_s
from tests.unit.groups.samples import BUILT_IN_TYPES


@pytest.mark.parametrize(
    ("delay_s", "timeout_s"), [(0, 15), (MEASURED_DELAY, 15), (60, 63), (AUTOMATIC_DELAY, 43), (3_600, 600)]
)
def test_the_timeout_outlasts_the_wait_of_a_group(delay_s, timeout_s):
    group = Group(id="g", name="G", failover_delay_s=delay_s, start_ms=40_000)
    assert timeout_s == watchdog_timeout_s(
        Config(cluster="c", name="C", level=LEVEL_MAX, types=BUILT_IN_TYPES, timing=LAN, groups={"g": group})
    )
