"""The RPM on the oldest supported C library. conda-forge's sysroot 2.34 is AlmaLinux 9's own build of it.

This shows nothing about that distribution's systemd, SELinux, dnf or servers.
"""

import os
import subprocess

import pytest

from clussvc import __version__

OWN = "/usr/lib/clussvc/shipped"
PYTHON = f"{OWN}/bin/python"
LOADER = "/lib64/ld-linux-x86-64.so.2"
# The RPM also requires libgcc_s. Its scriptlets would create the link "current".
ASSEMBLE = f"""
micromamba create --quiet --yes --no-rc --always-copy --prefix "$PWD/conda" --override-channels --channel conda-forge \
    sysroot_linux-64=2.34 libgcc
cp -a conda/x86_64-conda-linux-gnu/sysroot root
cp -L conda/lib/libgcc_s.so.1 root/lib64
rpm2archive - <"$1" | tar -xzC root --keep-directory-symlink
ln -s shipped root{OWN}/../current
"""
USE_NATIVE_MODULE = """
import os, ssl, clussvc.service.main, clussvc.system.native
print(os.confstr("CS_GNU_LIBC_VERSION"))
"""


@pytest.fixture(scope="module")
def root(dist, tmp_path_factory):
    """A root directory with only the C library and the files of the RPM."""
    directory = tmp_path_factory.mktemp("almalinux")
    (rpm,) = dist.glob("*.rpm")
    subprocess.run(["bash", "-eo", "pipefail", "-c", ASSEMBLE, "bash", rpm], cwd=directory, check=True)
    return directory / "root"


def run_in(root, *argv):
    done = subprocess.run(["chroot", root, *argv], env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
    assert not done.returncode, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_python_loads_the_service_and_the_native_module(root):
    assert run_in(root, PYTHON, "-I", "-c", USE_NATIVE_MODULE) == "glibc 2.34\n"


def test_cluster_prints_its_version(root):
    release = __version__.partition(".dev")[0]

    assert release in run_in(root, PYTHON, f"{OWN}/bin/cluster", "--version")


def test_every_library_finds_the_versions_that_it_needs(root):
    """This includes the libraries that are loaded only on demand, or into a database server."""
    libraries = [path.relative_to(root) for path in root.glob(f".{OWN}/**/*.so*")]

    assert any("clussvc" in path.parts[4:] for path in libraries)
    for library in libraries:
        assert "not found" not in run_in(root, LOADER, "--list", f"/{library}")  # Its exit status is 0 either way.
