"""Fixtures that build the artifacts and the minimal root directories."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY
from tests.releases.released import PREVIOUS
from tests.systemd.packages.archive import MIRROR

RENUMBER = """
dpkg-deb -R "$1" next
sed -i "s/$(dpkg-deb -f "$1" Version)/99-1/" next/DEBIAN/control next/DEBIAN/postinst
site=$(echo next/usr/lib/clussvc/shipped/lib/python*/site-packages)
sed -i 's/^__version__ = .*/__version__ = "99"/' "$site/clussvc/__init__.py"
sed -i 's/^Version: .*/Version: 99/' "$site"/clussvc-*/METADATA
dpkg-deb -Znone -b next next.deb
rm -r next
"""


@pytest.fixture(scope="session")
def dist(tmp_path_factory):
    """The directory with the artifacts of the current commit."""
    if given := os.environ.get("CLUSSVC_TEST_DIST"):
        return Path(given).resolve()
    made = tmp_path_factory.mktemp("dist")
    subprocess.run([REPOSITORY / "script/build-packages", "--output", made], check=True)
    return made


@pytest.fixture(scope="session")
def deb(dist):
    (found,) = dist.glob("*.deb")
    return found


@pytest.fixture(scope="session")
def previous_deb(dist, tmp_path_factory):
    """The package of the previous release, built by that release's script. It is kept in ``dist/previous``."""
    made = dist / "previous"
    if not any(made.glob("*.deb")):
        clone = tmp_path_factory.mktemp("previous")
        subprocess.run(["git", "clone", "-q", "--no-checkout", REPOSITORY, clone], check=True)
        subprocess.run(["git", "-C", clone, "checkout", "-q", PREVIOUS.commit], check=True)
        subprocess.run([clone / "script/build-deb", made], check=True)
    return next(made.glob("*.deb"))


@pytest.fixture(scope="session")
def next_deb(deb, tmp_path_factory):
    """The same package under the version 99."""
    directory = tmp_path_factory.mktemp("next")
    subprocess.run(["sh", "-ec", RENUMBER, "sh", deb], cwd=directory, check=True)
    return directory / "next.deb"


def minimal_root(release):
    """Return the root directory of a minimal Debian with systemd and ssh."""
    root = Path(os.environ.get("CLUSSVC_TEST_ROOTS", "/var/cache/clussvc-tests/minimal"), release)
    if not root.exists():
        partial = root.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir(parents=True)
        packages = "systemd,systemd-sysv,dbus,openssh-server,iproute2,procps,ca-certificates,tzdata"
        debootstrap = ["debootstrap", "--variant=minbase", f"--include={packages}", release, partial, MIRROR]
        subprocess.run(["unshare", "--mount", "--pid", "--fork", "--kill-child", *debootstrap], check=True)
        partial.rename(root)
    return root
