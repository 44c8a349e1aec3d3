"""The mirror's thread takes its device back when the Mirrored Disk was released without its knowledge."""

from unittest.mock import Mock

import pytest

from clussvc.resources.types.mirror import local_mirror
from clussvc.resources.types.mirror.rules import Disk, DrbdState


@pytest.mark.parametrize(
    ("primary", "held", "demotes", "keeps_owner"),
    [(False, False, False, False), (True, False, True, True), (True, True, False, True)],
)
def test_an_abandoned_device_returns_to_the_replica(monkeypatch, primary, held, demotes, keeps_owner):
    monkeypatch.setattr(local_mirror, "read_state", lambda _: DrbdState(disk=Disk.MISSING, primary=primary, held=held))
    mirror = local_mirror.LocalMirror(Mock(), Mock(mirror_id="0a1b2c3d"))
    mirror.owner, mirror.abandoned = Mock(), True

    mirror._step()

    assert (demotes, keeps_owner) == (mirror.device.demote.called, mirror.owner is not None)
    assert not mirror.device.resume.called
