"""Run docs/how-to/multipath.md on two lab machines, and then let the owner lose a path to each disk."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from tests.guides.catalog import Guide, run
from tests.guides.runner import Runner
from tests.kernels.guides import MULTIPATH
from tests.kernels.san import San, needs_multipath

pytestmark = [needs_multipath, pytest.mark.timeout(3_600)]


def test_the_guide_works_and_lost_paths_cause_no_failover(san: San, tmp_path: Path) -> None:
    with (tmp_path / "quorum").open("wb") as file:
        file.truncate(64 << 20)
    quorum, runner, links = San(tmp_path / "quorum"), Runner(preload=True), ""
    for node in (1, 2):
        for name, disk in (("DATA_WWID", san), ("QUORUM_WWID", quorum)):
            disk.connect(node, 1, 2)
            links += run(f"NODE{node}", f"ln -s {disk.map(node)} /run/{name}")
    checks = run("NODE1 wait expect='Owner +NODE' expect='(?s)(NODE\\d +reach.*){2}'", "cluster quorum show")
    degraded = "wait exit=1 expect='disk-paths' expect='(?s)(quorum-paths.*){2}'"
    try:
        runner.run(first := replace(MULTIPATH, setup=MULTIPATH.setup + links, cleanup=checks))
        (key,), path = quorum.keys()[-1:], quorum.holding_path()
        quorum.cut(1, path)
        quorum.cut(2, path)
        san.cut(1, 1)
        later = (
            run(f"NODE1 {degraded}", "cluster --output json status")
            + run("NODE1", "echo kept > /srv/app/test; sync /srv/app/test")
            + run("NODE1 exit=0,1,2,13 expect='lost 1 of 2 paths' expect='path to the quorum disk'", "cluster validate")
            + run("NODE1 reject='no longer owns|has failed'", "cluster events")
            + run("NODE2 expect=kept", "cluster group move APP NODE2 --timeout 240 && cat /srv/app/test")
        )
        runner.run(Guide(page="decisions/multipath.md", after=first, setup=later))
        assert path != quorum.holding_path() and key in set(quorum.keys())
        assert [False, True, True] == [san.may_write(*each) for each in ((1, 2), (2, 1), (2, 2))]
    finally:
        runner.close()
        quorum.close()
