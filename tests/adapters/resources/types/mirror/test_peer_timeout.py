"""The timeout of a mirror's link follows the timing profile, and changes without a new connection."""

import re
from dataclasses import replace
from unittest.mock import Mock

import pytest

from clussvc.model.resources.replicas import MirrorView
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.settings import CLOUD, LAN, PROFILES, timing_for_lease
from clussvc.resources.types.mirror import local_mirror
from clussvc.resources.types.mirror.replica import MirrorReplica
from clussvc.resources.types.mirror.rules import Disk, DrbdState, Link
from clussvc.resources.types.mirror.settings import Settings
from clussvc.system.storage import drbd

VALUES = {
    "Disks": ("NODE1=/dev/absent", "NODE2=/dev/absent"),
    "Addresses": ("NODE1=192.0.2.1", "NODE2=192.0.2.2"),
    "MirrorId": "0123abcd",
    "Secret": "0123456789abcdef",
    "Port": 7800,
}
VIEW = MirrorView(in_sync=("NODE1", "NODE2"), owner="NODE2", available=("NODE1", "NODE2"), size_bytes=0)
CONNECTED = DrbdState(disk=Disk.UP_TO_DATE, peer_disk=Disk.UP_TO_DATE, link=Link.CONNECTED, peer_primary=True)


@pytest.fixture
def commands(monkeypatch, tmp_path):
    """The command lines of DRBD's tools, which are not run."""
    recorded = []

    def run(argv):
        recorded.append(" ".join(argv))
        return 0, ""

    monkeypatch.setattr(drbd, "run", run)
    monkeypatch.setattr(drbd, "RUN_DIRECTORY", tmp_path)
    monkeypatch.setattr(local_mirror, "read_state", lambda _: CONNECTED)
    monkeypatch.setattr(local_mirror.backing_disk, "DiskRecord", lambda _: Mock(failure_file=tmp_path / "failed"))
    return recorded


def running_mirror(timing, *, version=8, is_owner=False, **values):
    """Return a mirror that was connected under the profile lan, after a change to this timing."""
    view = replace(VIEW, has_default_timeout="PeerTimeout" not in values)
    resource = Mock(node_name="NODE1", mirror=view, waits=LAN.waits)
    settings = Settings.of(complete_private(MirrorReplica.info, VALUES | values), "NODE1", version)
    mirror = local_mirror.LocalMirror(resource, settings)
    mirror._timeout_s = settings.timeout_s
    mirror._write_config(settings.timeout_s)
    if is_owner:
        mirror.owner = Mock(step=lambda _: False)
    resource.waits = timing.waits
    return mirror


def configured_timeout_ms():
    return 100 * int(re.search(r"ping-timeout (\d+)", (drbd.RUN_DIRECTORY / "clussvc7800.conf").read_text())[1])


@pytest.mark.parametrize("timing", PROFILES.values(), ids=PROFILES)
def test_the_default_outlasts_the_tolerated_pause(commands, timing):
    running_mirror(timing)._step()

    assert configured_timeout_ms() >= max(3_000, timing.waits.replica_ms)


def test_the_default_stays_within_the_limit_of_drbd(commands):
    running_mirror(timing_for_lease(60_000))._step()

    assert configured_timeout_ms() == 30_000


@pytest.mark.parametrize("timeout_s", [1, 3])
def test_a_value_that_was_set_stays(commands, timeout_s):
    running_mirror(CLOUD, PeerTimeout=timeout_s)._step()

    assert (configured_timeout_ms(), commands) == (1_000 * timeout_s, [])


@pytest.mark.parametrize("is_owner", [False, True])
@pytest.mark.parametrize(("version", "link"), [(8, "ipv4:192.0.2.1:7800 ipv4:192.0.2.2:7800"), (9, "clussvc7800 1")])
def test_another_profile_keeps_the_link(commands, monkeypatch, is_owner, version, link):
    monkeypatch.setattr(local_mirror, "read_state", lambda _: replace(CONNECTED, primary=is_owner))
    mirror = running_mirror(CLOUD, version=version, is_owner=is_owner)

    assert [mirror._step(), mirror._step()] == [True, False]
    assert commands == [f"drbdsetup net-options {link} --ping-timeout=280 --timeout=560"]


def test_drbd_8_gets_the_timeout_of_a_missing_link_with_the_next_connection(commands, monkeypatch):
    monkeypatch.setattr(local_mirror, "read_state", lambda _: DrbdState(disk=Disk.UP_TO_DATE, primary=True))

    running_mirror(CLOUD, is_owner=True)._step()

    assert (configured_timeout_ms(), commands) == (28_000, [])
