"""The quorum disk on real multipath devices."""

from __future__ import annotations

import contextlib

import pytest

from clussvc.consensus.devices.factory import open_device
from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import QuorumDevice
from tests.adapters.consensus.devices.device_fixtures import sector
from tests.adapters.consensus.devices.test_contract import refused
from tests.kernels.san import San, needs_multipath

pytestmark = needs_multipath


def opened(place: str) -> QuorumDevice:
    return open_device(place, initiator="", timeout_ms=5_000)


def test_the_key_follows_the_working_path_until_it_is_preempted(san: San) -> None:
    san.connect(1, 1, 2)
    san.connect(2, 1, 2)
    with pytest.raises(ClusterError, match="single path of the multipath device"):
        opened(f"/dev/{san.name(1, 1)}")
    with contextlib.closing(opened(san.map(1))) as owner, contextlib.closing(opened(san.map(2))) as challenger:
        owner.register(11)
        owner.reserve(11)
        first = san.holding_path()
        other = 3 - first

        san.cut(1, first)
        with pytest.raises(ClusterError, match="does not respond"):
            owner.write(5, sector("abandoned"))
        owner.write(5, sector("acknowledged"))
        assert "A" == san.state(1, first), "the kernel has not noticed yet"
        assert ([11], other) == (san.keys(), san.holding_path())
        san.repair(1, first)
        assert not san.may_write(1, first)
        assert sector("acknowledged") == challenger.read(5, 1)

        san.cut(2, 1)
        challenger.read(5, 1)
        challenger.register(22)
        challenger.preempt(22, 11)
        refused(lambda: owner.write(5, sector("late")))
        san.wait(1, first, "A")
        san.cut(1, other)
        owner.read(5, 1)
        refused(lambda: owner.write(5, sector("late")), lambda: owner.resume(11))
        assert ([22], sector("acknowledged")) == (san.keys(), challenger.read(5, 1))
