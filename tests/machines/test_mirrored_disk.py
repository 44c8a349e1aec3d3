"""The operation of a mirrored disk on real DRBD: its guide, bad input, verification, growth and failed disks.

The tests after the guide share one mirror, and each leaves it in sync. test_mixed_failures.py has the power losses.
"""

import pytest

from tests.docs.pages import text_at
from tests.guides.markup import parse
from tests.machines.forming import query, wait_witness_open
from tests.machines.pair import wait_for

NETWORK = "10.78.0.0/24"
IN_THE_LAB = {"/dev/sd": "/dev/vd", "10.0.1.0/24": NETWORK, "192.0.2.50": "10.77.0.50"}
DATA = "/srv/DATA/file"
SECTORS = 96 * 2048
"""The first size of the shared mirror's disks. They are mappings onto /dev/vdd, so that they can grow and fail."""


def refusal(machine, command):
    done = machine.run(command)
    assert done.returncode != 0, done.stdout
    return done.stdout + done.stderr


def erase(machine, disk):
    machine.check(f"wipefs -a {disk} && blkdiscard -fz -l 1M {disk}")


def map_disk(machine, target=None, sectors=SECTORS):
    table = f"0 {sectors} {target or 'linear /dev/vdd 0'}"
    machine.check(f"dmsetup load data --table '{table}' && dmsetup resume --noudevsync --nolockfs data")


class Mirror:
    """The mirror of the group DATA."""

    def __init__(self, pair):
        self.pair = pair

    def wait(self, what, holds):
        """Wait until ``holds`` is true of the mirror's status and its ends by node name. Return the status."""
        seen = [None]

        def check():
            seen[:] = query(self.pair["NODE1"], "mirror DATA") or query(self.pair["NODE2"], "mirror DATA") or [None]
            return seen[0] and holds(seen[0], {each["node"]: each for each in seen[0]["nodes"]})

        try:
            wait_for(check, what)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen[0]}") from None
        return seen[0]

    def wait_in_sync(self):
        """Return the owner and the standby."""
        status = self.wait(
            "both disks are in sync",
            lambda each, ends: (
                each["state"] == "Online" and all(one["in_sync"] and one["role"] for one in ends.values())
            ),
        )
        owner = next(self.pair[each["node"]] for each in status["nodes"] if each["role"] == "owner")
        return owner, self.pair.other(owner)

    def wait_alone(self, machine):
        other = self.pair.other(machine).name
        self.wait(
            f"{machine.name} runs alone",
            lambda _, ends: ends[machine.name]["role"] == "owner" and not ends[other]["in_sync"],
        )

    def write(self, machine, size_mb=1):
        """Replace the file with synced random data, and return their checksum."""
        machine.check(f"dd if=/dev/urandom of={DATA} bs=1M count={size_mb} conv=fsync")
        return machine.check(f"md5sum {DATA}")

    def assert_has(self, machine, checksum):
        machine.check(f"cluster group move DATA {machine.name} --wait || mountpoint /srv/DATA")
        assert checksum == machine.check(f"md5sum {DATA}")


@pytest.fixture(scope="module")
def created(pair):
    for machine in pair.machines:
        machine.check(f"modprobe dm_mod && dmsetup create --noudevsync data --table '0 {SECTORS} linear /dev/vdd 0'")
        machine.check("dmsetup mknodes")
    pair["NODE1"].check(f"cluster mirror create DATA /dev/mapper/data --network {NETWORK}")
    pair["NODE1"].check("cluster group start DATA --wait")
    return Mirror(pair)


@pytest.fixture
def mirror(created):
    created.wait_in_sync()
    return created


def test_unsuitable_disks_are_refused(pair):
    first, second = pair.machines
    first.check("mkfs.ext4 -q /dev/vdb")
    small = second.check("modprobe loop && truncate -s 8M /tmp/small && losetup -f --show /tmp/small").strip()

    unsuitable = refusal(first, f"cluster mirror create BAD NODE1=/dev/vdb,NODE2={small} --network 10.9.0.0/24")
    first.check("mount /dev/vdb /mnt")
    unusable = refusal(first, "cluster mirror create BAD NODE1=/dev/vdb,NODE2=/dev/vdx")

    assert "On NODE1, /dev/vdb holds data (ext4)" in unsuitable
    assert f"On NODE2, {small} is too small" in unsuitable
    assert "no address in 10.9.0.0/24" in unsuitable
    assert "On NODE1, /dev/vdb is mounted at /mnt" in unusable
    assert "On NODE2, /dev/vdx cannot be read" in unusable
    assert query(first, "group BAD") is None
    first.check("umount /mnt")
    erase(first, "/dev/vdb")


def test_the_guide_works_as_written_and_its_disks_can_be_used_again(pair):
    for step in parse(text_at("how-to/volumes.md#mirrored-disk")):
        script = "\n".join(("set -e", "export CLUSSVC_WAIT=yes", *step.commands))
        for old, new in IN_THE_LAB.items():
            script = script.replace(old, new)
        for name in step.machines:
            done = pair[name].run(script)
            assert "" == step.checks.problem(done.returncode, done.stdout + done.stderr), (
                script + done.stdout + done.stderr
            )

    wait_for(lambda: not any(" cs:" in each.check("cat /proc/drbd") for each in pair.machines), "DRBD has no device")
    first, create = pair["NODE1"], "cluster mirror create OLD NODE1=/dev/vdc,NODE2=/dev/vdb"
    mirror_id = refusal(first, create).partition("another DRBD mirror (id ")[2][:8]
    first.check(f"{create} --id {mirror_id} && cluster group start OLD --on NODE1 --wait")
    assert "hello\n" == first.check("cat /srv/OLD/test")
    first.check("cluster group stop OLD --wait && cluster group stop 'OLD Mirror' --wait --force")


def wait_for_rate(mirror, rate_mb):
    command = f"drbdsetup show --show-defaults | grep -E 'c-max-rate\\s+{rate_mb * 1024}k'"
    wait_for(lambda: not any(each.run(command).returncode for each in mirror.pair.machines), "DRBD has the rate")


def test_a_resynchronisation_shows_its_progress(mirror):
    owner, standby = mirror.wait_in_sync()
    owner.check("cluster resource set 'DATA Disk Replica' ResyncRateMB=1")
    wait_for_rate(mirror, 1)
    mirror.pair.cut("replication")
    checksum = mirror.write(owner, 30)
    mirror.wait_alone(owner)
    status = owner.run("cluster status").stdout
    assert "degraded" in status.lower()
    assert "DATA has no replica in sync and cannot fail over" in status

    mirror.pair.heal("replication")

    mirror.wait("progress shows", lambda _, ends: "% done" in ends[standby.name]["status"])
    owner.check("cluster resource unset 'DATA Disk Replica' ResyncRateMB")
    wait_for_rate(mirror, 100)
    mirror.wait_in_sync()
    mirror.assert_has(standby, checksum)


def test_a_verification_finds_and_repairs_a_difference(mirror):
    owner, standby = mirror.wait_in_sync()
    standby.check("dd if=/dev/urandom of=/dev/vdd bs=64k seek=1200 count=1 oflag=direct")

    assert "differ in 64 KiB" in refusal(owner, "cluster mirror verify DATA --wait")
    owner.check("cluster mirror verify DATA --repair --wait")

    assert "no difference" in owner.check("cluster mirror verify DATA --wait")


@pytest.mark.parametrize("role", ["standby", "owner"])
def test_a_failed_disk_leaves_the_set_and_returns(mirror, role):
    owner, standby = mirror.wait_in_sync()
    failing, other = (owner, standby) if role == "owner" else (standby, owner)
    checksum = mirror.write(owner)

    map_disk(failing, "error")
    owner.run("dd if=/dev/zero of=/srv/DATA/other bs=4k count=1 conv=fsync")

    mirror.wait_alone(other)
    assert checksum == other.check(f"md5sum {DATA}")
    checksum = mirror.write(other)
    map_disk(failing)
    other.check(f"cluster mirror replace DATA {failing.name} /dev/mapper/data --wait")
    mirror.assert_has(failing, checksum)


def test_a_blank_disk_in_the_set_is_not_taken_for_the_data(mirror):
    owner, standby = mirror.wait_in_sync()
    checksum = mirror.write(owner)
    owner.check("cluster group stop DATA --wait && cluster group stop 'DATA Mirror' --wait --force")
    erase(standby, "/dev/mapper/data")
    owner.check("cluster group start 'DATA Mirror' --wait")

    owner.run(f"cluster group start DATA --on {standby.name} --no-wait")

    assert owner is mirror.wait_in_sync()[0]
    mirror.assert_has(standby, checksum)


def test_a_forced_node_overwrites_the_other_only_once_that_is_erased(mirror):
    owner, standby = mirror.wait_in_sync()
    checksum = mirror.write(owner)
    mirror.pair.cut("replication")
    left_out = mirror.write(owner)
    owner.check("cluster group stop DATA --wait")
    assert "out of sync" in refusal(owner, f"cluster res 'DATA Disk' /forceleader:{standby.name}")

    owner.check(f"cluster resource promote 'DATA Disk' {standby.name} --force && cluster group start DATA --wait")

    assert checksum == standby.check(f"md5sum {DATA}")
    checksum = mirror.write(standby)
    mirror.pair.heal("replication")
    wait_for(lambda: "forced promotion left out" in owner.check("cluster status || true"), "the disk is kept")
    owner.check(f"cluster group stop 'DATA Mirror' --node {owner.name} --force --wait")
    saved = "mkdir -p /mnt/kept; mount -r -t ext4,xfs /dev/mapper/data /mnt/kept; md5sum /mnt/kept/file"
    assert left_out.split()[0] == owner.check(f"{saved}; umount /mnt/kept").split()[0]
    erase(owner, "/dev/mapper/data")
    owner.check("cluster group clear-failures 'DATA Mirror' && cluster group start 'DATA Mirror' --wait")
    mirror.wait_in_sync()
    mirror.assert_has(owner, checksum)
    assert "no difference" in owner.check("cluster mirror verify DATA --wait")


def service_pid(machine):
    lines = machine.check("ps -eo pid,args").splitlines()
    (pid,) = (each.split()[0] for each in lines if each.endswith("clussvc run"))
    return pid


@pytest.mark.parametrize("victim", ["service", "monitor"])
def test_an_owner_that_cannot_reach_the_log_acknowledges_no_held_write(mirror, victim):
    """With its service stopped, the monitor's deadman unmounts the disk. Without its monitor, the next one does."""
    owner, standby = mirror.wait_in_sync()
    wait_witness_open(standby)
    checksum, service = mirror.write(owner), service_pid(owner)
    owner.check(f"kill -STOP {service}")
    mirror.pair.cut("replication")
    late = "dd if=/dev/zero of=/srv/DATA/late bs=4k count=1 conv=fsync"

    if victim == "monitor":
        held = "until grep -q ' s----' /proc/drbd; do sleep 0.1; done"
        late = f"kill -KILL $(ps -o pid= --ppid {service}); {late} & {held}; kill -CONT {service}; wait $!"
    assert 0 != owner.run(late).returncode

    if victim == "service":
        wait_for(lambda: standby.run(f"md5sum {DATA}").stdout == checksum, "the standby has the data")
        assert "/srv/DATA" not in owner.check("cat /proc/mounts")
        checksum = mirror.write(standby)
        owner.check(f"kill -CONT {service}")
    mirror.wait("a node has left the set", lambda _, ends: not all(each["in_sync"] for each in ends.values()))
    mirror.pair.heal("replication")
    owner, standby = mirror.wait_in_sync()
    mirror.assert_has(standby, checksum)
    assert "no difference" in owner.check("cluster mirror verify DATA --wait")


def test_the_file_system_grows_with_the_second_disk(mirror):
    """One disk grows while DRBD does not use it, which moves the place of its metadata."""
    owner, standby = mirror.wait_in_sync()
    checksum = mirror.write(owner)

    owner.check(f"cluster group 'DATA Mirror' /offline /node:{standby.name} /wait /yes")
    map_disk(standby, sectors=2 * SECTORS)
    owner.check("cluster group 'DATA Mirror' /online /wait")
    mirror.wait_in_sync()
    map_disk(owner, sectors=2 * SECTORS)

    wait_for(lambda: int(owner.check("df --output=size -m /srv/DATA").split()[1]) > 150, "the file system has grown")
    mirror.wait("the size is reported", lambda each, _: each["size_bytes"] > 190 << 20)
    mirror.wait_in_sync()
    mirror.assert_has(standby, checksum)


def test_xfs_serves_a_dependent_resource_and_stops_with_held_writes(mirror):
    """A second mirror, whose disks grow to the size that XFS needs."""
    first, second = mirror.pair.machines
    for machine in (first, second):
        machine.run("cluster group delete OLD --force; cluster group delete 'OLD Mirror' --force")
        machine.resize_disk("vdc", 330)
        erase(machine, "/dev/vdc")
    first.check(f"cluster mirror create X /dev/vdc --file-system xfs --network {NETWORK}")
    first.check("cluster resource create APP --group X --type 'Generic Application' 'CommandLine=sleep 1d'")
    first.check("cluster resource set APP CurrentDirectory=/srv/X && cluster resource add-dependency APP 'X Disk'")
    first.check("cluster group start X --on NODE1 --wait && cluster mirror X /wait")
    first.check("echo synced > /srv/X/file && sync /srv/X/file /srv/X")
    wait_witness_open(second)

    first.check(f"kill -STOP {(service := service_pid(first))}")
    mirror.pair.cut("replication")

    assert 0 != first.run("dd if=/dev/zero of=/srv/X/late bs=4k count=1 oflag=direct,sync").returncode
    wait_for(lambda: second.run("cat /srv/X/file").stdout == "synced\n", "the standby has the data")
    wait_for(lambda: "/srv/X" not in first.check("cat /proc/mounts"), "the former owner has unmounted")
    first.check(f"kill -CONT {service}")
    mirror.pair.heal("replication")
    second.check("cluster mirror X /wait")
