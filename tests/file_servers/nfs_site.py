"""Fixtures for NFS tests: the monitor of ``site`` with a private /etc, and the addresses of some clients."""

import subprocess
from contextlib import contextmanager

import pytest

from clussvc.model.monitor_messages import WarningChanged
from tests.adapters.resources.types.conftest import FIRST, machine, needs, run_directory  # noqa: F401
from tests.adapters.resources.types.conftest import site as plain_site  # noqa: F401
from tests.lab.nfs_client import Client

real = needs(nfs_cat="libnfs-utils", **{"ganesha.nfsd": "nfs-ganesha-vfs"})
ANNA, OTTO, OTHER = "10.77.0.61", "10.77.0.62", "10.77.0.63"
SETUP = f"""
if [ ! -d /run/etc ]; then
    mkdir -p /run/etc/upper /run/etc/work
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
    for each in {ANNA} {OTTO} {OTHER}; do ip address add $each/24 dev eth0; done
fi
rm -f /etc/hosts /etc/resolv.conf /etc/nsswitch.conf /etc/netgroup
printf '%s: files\\n' passwd group hosts netgroup services protocols rpc >/etc/nsswitch.conf
printf '127.0.0.1 localhost\\n::1 localhost\\n' >/etc/hosts
"""


@pytest.fixture
def site(plain_site):  # noqa: F811
    plain_site.run("sh", "-ec", SETUP)
    return plain_site


def share(site, **values):
    """Return an NFS Share with both versions. Each of its possible directories has a file with the directory's name."""
    for name in ("data", "hr", "data/inner"):
        (site.disk / name).mkdir(exist_ok=True)
        (site.disk / name).chmod(0o777)
        (site.disk / name / "file").write_text(name)
        (site.disk / name / "file").chmod(0o666)
    given = {"ShareName": "data", "Path": "data", "GracePeriod": 0, "Versions": ("3", "4"), **values}
    return site.resource("NFS Share", **given)


@contextmanager
def running(site, *words):
    with subprocess.Popen([*site.inside, *words]) as process:
        try:
            yield process
        finally:
            process.kill()


def pid_of(site):
    return site.inside[2]


def client(site, source=ANNA, server=FIRST, **options):
    return Client(pid_of(site), server, source, **options)


def write_file(site, path, text):
    site.run("tee", path, input=text)


def warnings(site, resource):
    """Return the present warnings of a resource by key."""
    reports = (each for each in site.driver.received(WarningChanged) if each.resource == resource.resource)
    return {key: text for key, text in {each.key: each.text for each in reports}.items() if text}
