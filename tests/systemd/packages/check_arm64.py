"""The arm64 wheel on Debian 13 with conda-forge's Python, under user-mode emulation."""

import platform
import subprocess
import sys
import sysconfig

import pytest

from cluster_cli.lab.lab import REPOSITORY
from tests.systemd.packages.archive import Archive

# The registration matches the machine field of an ELF header, and ends with the user namespace.
NODE = r"""
mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
printf '%s' ":arm64:M:18:\xb7\x00::$QEMU:F" >/proc/sys/fs/binfmt_misc/register
mount -t tmpfs none /run
ip link set lo up
python() { "$PYTHON/bin/python" "$@"; }
cluster() { python "$SITE/bin/cluster" "$@"; }
python -c 'import platform; print(platform.machine())'
python "$SITE/bin/clussvc" create --cluster=ONE --node=one --address=127.0.0.1 --profile=wan --quorum=local \
    --config="$PWD/node.toml" --data="$PWD/data"
python "$SITE/bin/clussvc" run --config="$PWD/node.toml" &
until cluster node | grep ' Up'; do kill -0 $!; sleep 1; done
cluster group G /create
cluster res A /create /group:G /type:'Generic Application' /priv CommandLine='sleep 9999'
cluster group G /online /wait:120
pgrep -x sleep
"""


@pytest.mark.skipif(
    [int(each) for each in platform.release().split(".")[:2]] < [6, 7], reason="a private binfmt_misc needs Linux 6.7"
)
def test_a_node_runs_a_group(dist, tmp_path):
    qemu = Archive(tmp_path, "trixie").unpack("qemu-user") / "usr/bin/qemu-aarch64"
    root = Archive(tmp_path, "trixie", "arm64").unpack("libc6")
    (root / "lib").symlink_to("usr/lib")
    python, version = tmp_path / "python", sysconfig.get_python_version()
    create = ["micromamba", "create", "--quiet", "--yes", "--no-rc", "--no-pyc", "--platform=linux-aarch64"]
    subprocess.run([*create, f"--prefix={python}", "--channel=conda-forge", f"python={version}"], check=True)
    site = python / f"lib/python{version}/site-packages"
    pip, locked = [sys.executable, "-m", "pip", "-q"], f"--constraint={REPOSITORY}/requirements.lock"
    subprocess.run([*pip, "wheel", locked, f"--wheel-dir={tmp_path}", "pysyncobj"], check=True)
    target = [f"--platform=manylinux_2_{minor}_aarch64" for minor in range(17, 35)]
    options = [locked, "--only-binary=:all:", "--no-compile", f"--find-links={tmp_path}", f"--target={site}"]
    subprocess.run([*pip, "install", *target, *options, *dist.glob("*aarch64.whl")], check=True)

    done = subprocess.run(
        ["unshare", "-Urmnpf", "--mount-proc", "--kill-child", "bash", "-ec", NODE],
        env={"PATH": "/usr/sbin:/usr/bin", "QEMU": qemu, "QEMU_LD_PREFIX": root, "PYTHON": python, "SITE": site},
        cwd=tmp_path, capture_output=True, text=True, timeout=900,
    )  # fmt: skip

    assert not done.returncode, done.stdout + done.stderr
    assert done.stdout.startswith("aarch64\n")
