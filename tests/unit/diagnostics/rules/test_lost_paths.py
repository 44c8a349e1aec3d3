"""A lost path to a multipath disk makes the cluster degraded."""

from __future__ import annotations

from dataclasses import replace

from clussvc.model.config import Config
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.quorum.device_access import QuorumAccess
from clussvc.state.updates import SetResourceWarning
from tests.unit.diagnostics.samples import after, healthy, report
from tests.unit.groups.samples import N1, N2, SITE

LOST = "the multipath device mpatha has lost 1 of 2 paths (sdb); check the storage connections"
DISK = Quorum(kind=QuorumKind.DISK, device="/dev/mapper/mpatha", disk="f" * 16, sectors=20_000)


def problems(config: Config) -> list[tuple[str, str]]:
    return [(each["code"], each["health"]) for each in report(config)["problems"]]


def test_a_path_to_the_quorum_disk_is_reported_until_it_returns() -> None:
    config, access = replace(healthy(), quorum=DISK), QuorumAccess(N2)
    access.path_problem = LOST

    config = after(config, access.to_report(config, None, 0))
    assert [("quorum-paths", "degraded")] == problems(config)
    assert access.to_report(config, None, 0) is None

    access.path_problem = ""
    assert not problems(after(config, access.to_report(config, None, 0)))


def test_a_path_to_a_data_disk_has_its_own_code() -> None:
    warning = SetResourceWarning(node=N1, resource=SITE, key="disk-paths", text=LOST)
    assert [("disk-paths", "degraded")] == problems(after(healthy(), warning))
