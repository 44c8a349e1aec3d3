"""Ownership of LVM volume groups, against a fake LVM. The real one runs in ``script/test-kernels``."""

from __future__ import annotations

from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.system.storage import volumes


class Lvm:
    """Fake of lvm(8) that records the commands that change something."""

    def __init__(self, own: str, theirs: str, tags: str = "") -> None:
        self.own, self.theirs, self.tags = own, theirs, tags
        self.told: list[str] = []
        self.refuses = False
        self.autoactivation: str | None = "1"
        """None: this version of LVM does not know the flag."""
        self.activation_list: str | None = None

    def run(self, words: tuple[str, ...], said: bytes = b"") -> tuple[int, str]:
        if words == ("lvm", "systemid"):
            return 0, f"system ID: {self.own}"
        if words[0] == "lvmconfig":
            known = self.activation_list is not None
            return (0, f"auto_activation_volume_list=[{self.activation_list}]") if known else (5, "not found")
        if words[0] != "dmsetup":
            # Every command that scans devices must skip suspended ones. Only further settings are recorded.
            skip, _, settings = words[2].partition(" ")
            assert (words[1], skip) == ("--config", "devices{ignore_suspended_devices=1}")
            words = (words[0], *(("--config", settings) if settings else ()), *words[3:])
        if "vg_autoactivation" in words:
            return (5, "Unrecognised field") if self.autoactivation is None else (0, f"  {self.autoactivation}")
        if "--setautoactivation" in words:
            if self.autoactivation is None:
                return 3, "unrecognized option"
            self.autoactivation = "0"
        if words[0] == "vgs":
            return 0, f"WARNING: something\n  {self.theirs}|{self.tags}"
        self.told.append(" ".join(words))
        return int(self.refuses), ""


@pytest.fixture
def lvm(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Lvm:
    made = Lvm(*request.param)
    monkeypatch.setattr(volumes, "_run", made.run)
    return made


@pytest.mark.parametrize("lvm", [("NODE1", ""), ("NODE1", "NODE1")], indirect=True)
def test_a_free_volume_group_is_taken_and_tagged(lvm: Lvm) -> None:
    volumes.take_group("vg", "disk")

    assert ("vgchange -y --systemid NODE1 vg" in lvm.told) == (lvm.theirs == "")
    assert [line.split()[1] for line in lvm.told[-2:]] == ["--setautoactivation", "--addtag"]


@pytest.mark.parametrize("lvm", [("NODE1", "NODE1")], indirect=True)
def test_an_old_lvm_must_exclude_the_group_from_autoactivation_in_its_configuration(lvm: Lvm) -> None:
    lvm.autoactivation = None
    for lvm.activation_list in (None, '"system","vg/data"'):
        with pytest.raises(ClusterError, match="set auto_activation_volume_list"):
            volumes.take_group("vg", "disk")
    assert lvm.told == [], "a tag would let the next attempt pass"

    lvm.activation_list = '"system"'
    assert volumes.take_group("vg", "disk") == ""

    # A group that is in service already is not refused. It gets a warning, and the flag once LVM has it.
    lvm.tags, lvm.activation_list = lvm.told[0].split()[2], None
    assert "set auto_activation_volume_list" in volumes.take_group("vg", "disk")
    lvm.autoactivation = "1"
    assert (volumes.take_group("vg", "disk"), lvm.autoactivation) == ("", "0")


@pytest.mark.parametrize("lvm", [("NODE2", "NODE1")], indirect=True)
def test_only_a_group_that_the_resource_has_had_is_taken_from_another_machine(lvm: Lvm) -> None:
    with pytest.raises(ClusterError, match="belongs to the machine 'NODE1'"):
        volumes.take_group("vg", "disk")
    assert lvm.told == []

    lvm.theirs = "NODE2"
    volumes.take_group("vg", "disk")
    lvm.theirs, lvm.tags = "NODE1", f"other,{lvm.told[-1].split()[2]}"
    lvm.told.clear()
    volumes.take_group("vg", "disk")

    assert lvm.told == ['vgchange --config local{extra_system_ids=["NODE1"]} -y --systemid NODE2 vg']


@pytest.mark.parametrize("lvm", [("", "")], indirect=True)
def test_a_missing_system_id_is_reported(lvm: Lvm) -> None:
    with pytest.raises(ClusterError, match="system_id_source"):
        volumes.take_group("vg", "disk")


@pytest.mark.parametrize("lvm", [("NODE1", "NODE2")], indirect=True)
def test_a_volume_is_deactivated_even_if_another_machine_has_taken_its_group(
    lvm: Lvm, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """LVM refuses in that case, so dmsetup is used."""
    device = tmp_path / "vg-data"
    device.touch()
    monkeypatch.setattr(volumes, "device_of", lambda group, volume: str(device))
    lvm.refuses = True

    with pytest.raises(ClusterError) as caught:
        volumes.deactivate("vg", "data")

    assert caught.value.code == "still-running"
    assert lvm.told == ["lvchange -a n vg/data", f"dmsetup remove --retry --verifyudev {device}"]
