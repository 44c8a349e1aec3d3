"""Volumes on real DRBD, loop devices and LVM.

The files are on an ext4 file system on /dev/vdd. A power cut loses all that the machine has not sent to that disk: the
page cache, requests inside the loop device, and the uncommitted journal of that file system. It does not lose a disk's
own cache, so another test counts the flushes that reach the disks.
"""

import shlex
from contextlib import closing

import click.testing
import pytest

from cluster_cli.main import main
from tests.docs.pages import text_at
from tests.guides.markup import parse
from tests.machines import memory_hog
from tests.machines import test_mixed_failures as failures
from tests.machines.forming import join, query, wait_nodes_up
from tests.machines.pair import FSTAB, HOST, wait_for

DIRECTORY = "/var/lib/clussvc-volumes"
SIZE_MB = 256
DATA = "/srv/FILES/file"
IN_THE_LAB = {"10GB": "64MB", "20GB": "128MB", "192.0.2.50": "10.77.0.51"}


def cluster(pair, words, *, fails=False):
    """Run a command on the host, where it starts faster, and return its output."""
    runner = click.testing.CliRunner(env={"CLUSSVC_SOCKET": str(pair["NODE1"].admin_socket)})
    result = runner.invoke(main, shlex.split(words), catch_exceptions=False)
    assert fails == bool(result.exit_code), result.output
    return result.output


def status(pair, group):
    return (query(pair["NODE1"], f"volume {group} /list") or [None])[0]


def wait_in_sync(pair, group):
    """Return the owner and the standby."""
    roles = {}

    def is_in_sync():
        volume = status(pair, group)
        roles.clear()
        roles.update({end["role"]: pair[end["node"]] for end in volume["nodes"] if end["in_sync"]} if volume else {})
        return roles.keys() == {"owner", "standby"}

    wait_for(is_in_sync, f"both copies of {group} are in sync")
    return roles["owner"], roles["standby"]


def move(pair, group, machine):
    cluster(pair, f"group move {group} {machine.name} --wait")
    assert machine is wait_in_sync(pair, group)[0]


def write(machine, path):
    """Write synced random data, and return their checksum."""
    return machine.check(f"dd if=/dev/urandom of={path} bs=1M count=2 conv=fsync && md5sum {path}")


def drbd_counter(machine, port, name):
    text = machine.check(f"drbdsetup events2 --now --statistics clussvc{port}")
    return int(text.partition(f" {name}:")[2].split()[0])


def file_system_mb(machine, path):
    return int(machine.check(f"df --output=size -m {path}").split()[1])


def delete(pair, group):
    cluster(pair, f"group stop {group} --wait")
    cluster(pair, f"group delete {group} --force")
    cluster(pair, f"group delete '{group} Mirror' --force")


def provide_space(machine):
    if machine.run(f"test -e {FSTAB}").returncode:
        machine.check(f"mkfs.ext4 -q -b 4096 /dev/vdd && mkdir {DIRECTORY} && mount /dev/vdd {DIRECTORY}")
        machine.check(f"echo /dev/vdd {DIRECTORY} ext4 >{FSTAB} && sync")


@pytest.fixture(scope="module")
def nodes(pair):
    for machine in pair.machines:
        provide_space(machine)
    return pair


@pytest.fixture
def files(nodes):
    """The owner and the standby of the shared volume."""
    if status(nodes, "FILES") is None:
        cluster(nodes, f"volume create FILES /srv/FILES {SIZE_MB}MB --owner nobody --network 10.78.0.0/24")
        cluster(nodes, "resource unset 'FILES Disk' MountOptions")  # Only cached writes can deadlock, or be lost.
        cluster(nodes, "group start FILES --wait")
    return wait_in_sync(nodes, "FILES")


def test_a_new_volume_is_in_sync_without_a_copy_and_follows_its_group(nodes, files):
    owner, standby = files
    volume = status(nodes, "FILES")

    assert drbd_counter(standby, volume["port"], "received") < (SIZE_MB << 10) // 4
    assert "nobody\n" == owner.check("stat -c %U /srv/FILES")
    owner.check("runuser -u nobody -- find /srv/FILES")
    for machine in files:
        assert ["1"] == machine.check(f"losetup -n -O DIO -j {DIRECTORY}/{volume['id']}.img").split()
    assert "no difference" in cluster(nodes, "mirror verify FILES --wait")
    checksum = write(owner, DATA)
    move(nodes, "FILES", standby)
    assert checksum == standby.check(f"md5sum {DATA}")


def test_lacking_space_and_a_missing_volume_group_are_refused(nodes):
    assert "100.0 GiB are needed" in cluster(nodes, "volume create BAD /srv/BAD 100GB", fails=True)
    assert "no volume group vg9" in cluster(nodes, "volume create BAD /srv/BAD 64MB --volume-group vg9", fails=True)
    assert query(nodes["NODE1"], "group BAD") is None


def test_each_synced_write_flushes_the_disks_of_both_nodes(files):
    def flushes():
        return [int(machine.check("cat /sys/block/vdd/stat").split()[15]) for machine in files]

    before = flushes()
    files[0].check("dd if=/dev/zero of=/srv/FILES/synced bs=4k count=100 oflag=dsync")

    assert all(new - old >= 100 for old, new in zip(before, flushes(), strict=True))


def test_the_space_stays_reserved_after_a_trim(nodes, files):
    path = f"{DIRECTORY}/{status(nodes, 'FILES')['id']}.img"

    def is_reserved(machine):
        blocks, size = map(int, machine.check(f"stat -c '%b %s' {path}").split())
        return blocks * 512 >= size

    def discarded_sectors():
        return int(files[0].check(f"cat /sys/block/$(basename $(losetup -n -O NAME -j {path}))/stat").split()[13])

    before = discarded_sectors()
    files[0].check("fstrim /srv/FILES")

    assert discarded_sectors() - before > 100_000
    wait_for(lambda: all(map(is_reserved, files)), "the files have no holes")


def test_a_volume_grows_online(nodes, files):
    owner, standby = files
    checksum, size_mb = write(owner, DATA), status(nodes, "FILES")["size_mb"]
    mount, before_mb = owner.check("findmnt -n -o ID /srv/FILES"), file_system_mb(owner, "/srv/FILES")

    cluster(nodes, f"volume resize FILES {size_mb + 128}MB --wait")

    wait_for(lambda: file_system_mb(owner, "/srv/FILES") > before_mb + 100, "the file system has grown")
    assert mount == owner.check("findmnt -n -o ID /srv/FILES")
    assert "cannot shrink" in cluster(nodes, f"volume resize FILES {size_mb}MB", fails=True)
    wait_in_sync(nodes, "FILES")
    move(nodes, "FILES", standby)
    assert checksum == standby.check(f"md5sum {DATA}")


def test_writes_complete_under_memory_pressure(nodes, files):
    """Both machines have less memory left than is written. One writer also has a limit of its own."""
    owner, _ = files

    def scanned_pages():
        return sum(map(int, owner.check("grep -E '^pgscan_(kswapd|direct) ' /proc/vmstat").split()[1::2]))

    start = f"rm -f /run/memory-taken; /usr/bin/python3 -I -S {memory_hog.__file__} 48 >/dev/null 2>&1 & echo $!"
    hogs = {machine: machine.check(start).strip() for machine in files}
    try:
        wait_for(lambda: not any(one.run("test -e /run/memory-taken").returncode for one in files), "memory is short")
        before = scanned_pages()
        owner.check(
            """set -e
            fill() { for _ in 1 2 3; do dd if=/dev/zero of=/srv/FILES/$1 bs=1M count=90 conv=notrunc; done; }
            echo +memory >/sys/fs/cgroup/cgroup.subtree_control
            mkdir -p /sys/fs/cgroup/small
            echo 16M >/sys/fs/cgroup/small/memory.max
            (echo $BASHPID >/sys/fs/cgroup/small/cgroup.procs; fill limited) &
            fill free
            wait $!
            sync /srv/FILES/limited /srv/FILES/free
            rm /srv/FILES/limited /srv/FILES/free"""
        )
        assert scanned_pages() - before > 10_000
        for machine, hog in hogs.items():
            machine.check(f"kill -0 {hog}")
            assert "blocked for more than" not in machine.check("dmesg")
    finally:
        for machine, hog in hogs.items():
            machine.run(f"kill {hog}")
    assert owner is wait_in_sync(nodes, "FILES")[0]


@pytest.mark.parametrize(
    "failure",
    [failures.owner_loses_power, failures.both_lose_power_and_standby_returns_first, failures.both_lose_power],
)
@pytest.mark.usefixtures("files")
def test_a_power_cut_loses_no_synced_write(nodes, failure):
    with closing(failures.Acknowledgements()) as acknowledgements:
        line = f"CommandLine={failures.WRITER} write /srv/FILES {HOST} {acknowledgements.port}"
        cluster(nodes, f"resource create Writer --group FILES --type 'Generic Application' '{line}'")
        cluster(nodes, "resource add-dependency Writer 'FILES Disk'")
        cluster(nodes, "resource start Writer --wait")
        service = failures.Service(nodes, acknowledgements)
        owner = service.wait_redundant()

        failure(service, owner, nodes.other(owner))

        service.wait_redundant()
        print(f"{sum(acknowledgements.counts.values())} synced writes are intact")
    cluster(nodes, "resource stop Writer --wait --force")
    cluster(nodes, "resource delete Writer --force")
    assert "no difference" in cluster(nodes, "mirror verify FILES --wait")


def test_a_copy_is_rebuilt_in_place_of_a_lost_file(nodes, files):
    owner, standby = files
    checksum = write(owner, DATA)
    cluster(nodes, f"group stop 'FILES Mirror' --node {standby.name} --wait --force")
    standby.check(f"rm {DIRECTORY}/{status(nodes, 'FILES')['id']}.img")
    cluster(nodes, "group start 'FILES Mirror' --no-wait")
    wait_for(lambda: "although this node has had it" in str(status(nodes, "FILES")), "the replica refuses to start")

    cluster(nodes, f"volume rebuild FILES --to {standby.name} --force --wait")

    wait_in_sync(nodes, "FILES")
    move(nodes, "FILES", standby)
    assert checksum == standby.check(f"md5sum {DATA}")


def test_a_directory_becomes_a_logical_volume_that_outlives_its_group(nodes):
    first, second = nodes.machines
    for machine in nodes.machines:
        # The machines have no udev, so LVM must create its device files.
        machine.check("echo 'activation { udev_sync = 0 udev_rules = 0 }' >/etc/lvm/lvmlocal.conf")
        machine.check("modprobe dm_mod && dd if=/dev/urandom of=/dev/vdc bs=1M seek=2 count=8 && vgcreate vg0 /dev/vdc")
    second.check("install -d -o nobody -m 750 /var/lib/app /var/lib/app/uploads")
    checksum = write(second, "/var/lib/app/uploads/file")

    cluster(nodes, "volume create APP /var/lib/app 64MB --volume-group vg0 --copy-from /var/lib/app")
    cluster(nodes, "group start APP --wait")

    assert second is wait_in_sync(nodes, "APP")[0]
    second.check("cmp /var/lib/app/uploads/file /var/lib/app.kept-before-volume/uploads/file")
    assert "no difference" in cluster(nodes, "mirror verify APP --wait")
    cluster(nodes, "volume resize APP 128MB --wait")
    wait_for(lambda: file_system_mb(second, "/var/lib/app") > 100, "the file system has grown")
    volume_id = status(nodes, "APP")["id"]
    wait_in_sync(nodes, "APP")
    delete(nodes, "APP")
    assert [(volume_id, "NODE1"), (volume_id, "NODE2")] == [
        (copy["id"], copy["node"]) for copy in query(first, "volume /kept")
    ]
    cluster(nodes, f"volume create APP /var/lib/app 64MB --volume-group vg0 --id {volume_id}")
    cluster(nodes, "group start APP --on NODE1 --wait")
    assert checksum == first.check("md5sum /var/lib/app/uploads/file")
    assert "nobody 750\n" == first.check("stat -c '%U %a' /var/lib/app")
    delete(nodes, "APP")
    cluster(nodes, f"volume discard {volume_id} --force")
    assert ["", ""] == [machine.check("lvs --noheadings vg0") for machine in nodes.machines]


def test_the_guide_works_as_written(nodes):
    for step in parse(text_at("how-to/volumes.md#volumes")):
        script = "\n".join(("set -e", "export CLUSSVC_WAIT=yes", *step.commands))
        for old, new in IN_THE_LAB.items():
            script = script.replace(old, new)
        for name in step.machines:
            done = nodes[name].run(script)
            output = done.stdout + done.stderr
            assert "" == step.checks.problem(done.returncode, output), script + output

    (volume_id,) = {copy["id"] for copy in query(nodes["NODE1"], "volume /kept")}
    cluster(nodes, f"volume discard {volume_id} --force")
    assert not any(volume_id in machine.check(f"ls {DIRECTORY}; losetup") for machine in nodes.machines)


def test_a_copy_goes_to_a_new_node_on_request_and_returns_when_that_is_evicted(nodes, files):
    """The node that it returns to still has the former copy, which lacks the last write."""
    owner, standby = files
    program = "--type 'Generic Application' 'CommandLine=sleep infinity' User=keeper CreateUser=yes"
    cluster(nodes, f"resource create Keeper --group FILES {program}")
    cluster(nodes, "resource start Keeper --wait")
    checksum = write(owner, DATA)
    spare = nodes.add_spare()
    provide_space(spare)
    join(spare, owner)
    wait_nodes_up(nodes["NODE1"], 3)
    wait_for(lambda: not spare.run("id keeper").returncode, "the new node has the program's user")
    assert owner.check("id keeper") == spare.check("id keeper")

    cluster(nodes, f"volume rebuild FILES --from {standby.name} --to {spare.name} --force --wait")

    assert (owner, spare) == wait_in_sync(nodes, "FILES")
    move(nodes, "FILES", spare)
    assert checksum == spare.check(f"md5sum {DATA}")
    checksum = write(spare, DATA)
    spare.crash()
    wait_for(lambda: not owner.run("mountpoint /srv/FILES").returncode, "the volume has failed over")

    cluster(nodes, f"node evict {spare.name} --force")

    assert (owner, standby) == wait_in_sync(nodes, "FILES")
    move(nodes, "FILES", standby)
    assert checksum == standby.check(f"md5sum {DATA}")
    assert "no difference" in cluster(nodes, "mirror verify FILES --wait")
