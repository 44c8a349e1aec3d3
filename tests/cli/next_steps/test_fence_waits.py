"""The next steps for unprotected disks and possible overlaps."""

from __future__ import annotations

from tests.cli.next_steps.user import covers


def create_disk(user):
    user.create(node="n2", start=False)
    user.run(
        "cluster resource create {other} --group {app} --type 'Physical Disk' Disk=/dev/sdb MountPoint=/srv/a",
        "cluster group start {app}",
    )


@covers("disk-unprotected")
def test_a_disk_that_would_wait_for_ever(user):
    create_disk(user)
    assert "tolerates a node failure" not in user.run("cluster status", exits=None)
    user.fix("disk-unprotected")
    assert "tolerates a node failure" in user.run("cluster status")


@covers("group-awaits-fence")
def test_a_disk_whose_owner_cannot_be_fenced(user):
    create_disk(user)
    user.world.crash("n2")
    user.fix("group-awaits-fence")
    assert user.online_on()


@covers("possible-overlap")
def test_an_owner_that_resumes_after_the_failover(user):
    user.create("FailoverDelay=0", node="n2")
    user.world.suspend("n2")
    user.wait(5_000)
    user.world.resume("n2")
    user.fix("possible-overlap")
