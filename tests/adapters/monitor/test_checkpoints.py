"""Checkpoints on a real monitor, which plays one node after another."""

from __future__ import annotations

import base64
import hashlib
import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    CheckpointSpec,
    EventReported,
    OpenResource,
    PropertyChanged,
    ResourceReported,
    ResourceSpec,
    TakeOffline,
    WarningChanged,
)
from clussvc.model.states import ResourceState
from clussvc.system import archives
from tests.adapters.resources.conftest import COMMAND, Driver, spec, wait_until

SLEEP = spec("app", "Generic Application", CommandLine="sleep 1000")


@pytest.fixture
def driver(tmp_path: Path) -> Iterator[Driver]:
    """A monitor that has the cluster's key."""
    (tmp_path / "key").write_bytes(b"k" * 32)
    made = Driver(tmp_path / "run", command=(*COMMAND, "--key-file", str(tmp_path / "key"))).start()
    yield made
    made.finish()


def follows(path: Path, **more: object) -> ResourceSpec:
    checkpoint = CheckpointSpec(id="app:1", path=str(path), **more)  # type: ignore[arg-type]
    return replace(SLEEP, checkpoints=(checkpoint,))


def told(driver: Driver) -> str:
    """Return the next checkpoint content that the monitor reports."""
    report = driver.wait(PropertyChanged)
    assert report.name == "app:1" and isinstance(report.value, str)
    return report.value


def as_elsewhere(path: Path, content: str, version: int, *, secret: bool = False) -> ResourceSpec:
    """Return a resource whose checkpoint was last saved by another node."""
    digest = hashlib.sha256(content.encode()).hexdigest()
    return follows(path, content=content, version=version, saved=digest, secret=secret)


def test_changes_are_reported_including_the_last_one_before_offline(driver: Driver, tmp_path: Path) -> None:
    conf = tmp_path / "shop.conf"
    conf.write_text("1")
    assert ResourceState.ONLINE is driver.online(SLEEP).state

    driver.send(OpenResource(spec=follows(conf)))
    first = told(driver)
    conf.write_text("2")
    second = told(driver)
    conf.write_text("3")
    driver.send(TakeOffline(resource=SLEEP.resource, epoch=1))
    third = told(driver)
    driver.wait_state(SLEEP, ResourceState.OFFLINE)

    for text, content in (("1", first), ("2", second), ("3", third)):
        archives.unpack(tmp_path / "copy", base64.b64decode(content))
        assert (tmp_path / "copy").read_text() == text


def test_a_checkpoint_is_restored_before_the_resource_starts(driver: Driver, tmp_path: Path) -> None:
    """Each version is restored only once, since later local changes are newer, even across a restart."""
    conf, copy = tmp_path / "shop.conf", tmp_path / "copy"
    conf.write_text("old")
    copy.write_text("new")
    content = base64.b64encode(archives.pack(copy)).decode()
    line = f"sh -c 'cat {conf} > {tmp_path}/begun; exec sleep 1000'"
    app = replace(as_elsewhere(conf, content, 1), private={"CommandLine": line})

    assert ResourceState.ONLINE is driver.online(app).state
    assert conf.read_text() == "new"

    conf.write_text("newer")
    driver.send(TakeOffline(resource=app.resource, epoch=1))
    driver.wait_state(app, ResourceState.OFFLINE)
    assert ResourceState.ONLINE is driver.online(app, epoch=2).state
    assert conf.read_text() == "newer"
    begun = replace(as_elsewhere(conf, content, 3), private=app.private)
    driver.send(TakeOffline(resource=app.resource, epoch=2))
    driver.wait_state(app, ResourceState.OFFLINE)
    assert ResourceState.ONLINE is driver.online(begun, epoch=3).state
    assert conf.read_text() == "new"
    wait_until(lambda: (tmp_path / "begun").read_text() == "new", "the program has seen it")


def test_secret_checkpoints_are_encrypted_with_the_cluster_key(driver: Driver, tmp_path: Path) -> None:
    key = tmp_path / "shop.key"
    key.write_text("secret" * 50)
    assert ResourceState.ONLINE is driver.online(follows(key, secret=True)).state
    content = told(driver)
    assert archives.pack(key) not in base64.b64decode(content)
    driver.send(TakeOffline(resource=SLEEP.resource, epoch=1))
    driver.wait_state(SLEEP, ResourceState.OFFLINE)

    key.unlink()
    assert ResourceState.ONLINE is driver.online(as_elsewhere(key, content, 1, secret=True), epoch=2).state
    assert key.read_text() == "secret" * 50
    driver.send(TakeOffline(resource=SLEEP.resource, epoch=2))
    driver.wait_state(SLEEP, ResourceState.OFFLINE)

    (tmp_path / "key").write_bytes(b"x" * 32)
    refused = driver.online(as_elsewhere(key, content, 2, secret=True), epoch=3)
    assert f"{key} was not restored: it was encrypted with a key that this cluster" in refused.detail


def test_a_missing_path_does_not_block_online_or_offline(driver: Driver, tmp_path: Path) -> None:
    assert ResourceState.ONLINE is driver.online(follows(tmp_path / "nothing")).state
    driver.send(TakeOffline(resource=SLEEP.resource, epoch=1))
    driver.wait(ResourceReported, lambda report: report.state is ResourceState.OFFLINE)
    assert not [report for report in driver.reports if isinstance(report, PropertyChanged)]


def warning(driver: Driver) -> str:
    return driver.wait(WarningChanged, lambda report: report.key == "app:1").text


def test_an_oversized_checkpoint_is_a_warning_and_its_files_survive_a_restore(driver: Driver, tmp_path: Path) -> None:
    directory = tmp_path / "shop.d"
    directory.mkdir()
    (directory / "conf").write_text("1")
    assert ResourceState.ONLINE is driver.online(follows(directory)).state
    small = told(driver)

    def restart(content: str, version: int) -> list[Path]:
        """Simulate the group's return from another node. Returns the backups that were kept."""
        driver.send(TakeOffline(resource=SLEEP.resource, epoch=version))
        driver.wait_state(SLEEP, ResourceState.OFFLINE)
        report = driver.online(as_elsewhere(directory, content, version), epoch=version + 1)
        assert ResourceState.ONLINE is report.state, report.detail
        return list(tmp_path.glob(".shop.d.clussvc-kept/*/shop.d"))

    (directory / "conf").write_text("2")
    told(driver)
    assert restart(small, 1) == [], "what was saved needs no copy"

    # This is also larger than a message to the service may be.
    large = os.urandom(2 << 20)
    (tmp_path / "new").write_bytes(large)
    (tmp_path / "new").rename(directory / "large")
    assert "and there is room for 262144" in warning(driver)
    (directory / "conf").write_text("3")
    (kept,) = restart(small, 2)

    assert ((kept / "large").read_bytes(), (kept / "conf").read_text()) == (large, "3")
    assert [(each.name, each.read_text()) for each in directory.iterdir()] == [("conf", "1")]
    assert any(f"kept in {kept}" in each.text for each in driver.reports if isinstance(each, EventReported))


def test_the_warning_ends_with_more_room_or_with_the_checkpoint(driver: Driver, tmp_path: Path) -> None:
    conf = tmp_path / "shop.conf"
    conf.write_bytes(os.urandom(1_000))
    assert ResourceState.ONLINE is driver.online(follows(conf, bytes_max=500)).state
    assert "there is room for 500" in warning(driver)

    driver.send(OpenResource(spec=follows(conf)))
    assert warning(driver) == ""
    driver.send(OpenResource(spec=follows(conf, bytes_max=500)))
    assert warning(driver)
    driver.send(OpenResource(spec=SLEEP))
    assert warning(driver) == ""


def test_unchanged_files_are_saved_again_when_the_cluster_needs_them(driver: Driver, tmp_path: Path) -> None:
    """That is the case after a switch to encryption and back, and after the path was removed and added in one step."""
    key = tmp_path / "shop.key"
    key.write_text("secret")
    assert ResourceState.ONLINE is driver.online(follows(key)).state
    plain = told(driver)

    driver.send(OpenResource(spec=as_elsewhere(key, plain, 1, secret=True)))
    assert not archives.is_packed(base64.b64decode(told(driver)))
    for _ in range(2):
        driver.send(OpenResource(spec=follows(key)))
        assert told(driver) == plain


def test_a_version_that_was_saved_before_a_switch_is_restored(driver: Driver, tmp_path: Path) -> None:
    """Both contents have the same version number, as after the path was removed and added."""
    key = tmp_path / "shop.key"
    key.write_text("plain")
    plain = base64.b64encode(archives.pack(key)).decode()
    key.write_text("encrypted")
    assert ResourceState.ONLINE is driver.online(follows(key, secret=True)).state
    encrypted = told(driver)

    for epoch, (text, content) in enumerate((("plain", plain), ("encrypted", encrypted)), 1):
        driver.send(TakeOffline(resource=SLEEP.resource, epoch=epoch))
        driver.wait_state(SLEEP, ResourceState.OFFLINE)
        report = driver.online(as_elsewhere(key, content, 1, secret=content is plain), epoch=epoch + 1)
        assert (ResourceState.ONLINE, text) == (report.state, key.read_text()), report.detail
