"""The runs of a release. Each freezes one cluster at several moments, and packs these cases into one archive."""

from __future__ import annotations

import argparse
import contextlib
import json
import lzma
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from cluster_cli.lab.lab import eventually
from tests.stored_data import cases
from tests.stored_data.machine import ROOT, Machine
from tests.stored_data.write import contents
from tests.stored_data.write.old_cluster import OldCluster
from tests.stored_data.write.releases import RELEASES, Release

CONTINUED = {"0.5.0": ((0, "raft"), (0, "disk"), (1, "raft"), (2, "disk"), (3, "raft"))}
"""The levels and runs of earlier releases whose clusters a release takes over."""


def raft(cluster: OldCluster) -> None:
    """Three nodes with a Raft log."""
    _common_cases(cluster, "majority", 3)
    with cluster.early_snapshots():
        cluster.start()
        for _ in range(3):
            cluster.change()
        cluster.crash()
        assert len(list(cluster.machine.directory.glob("n?/data/log/raft.snapshot"))) == 3
        cluster.freeze("snapshot")
    cluster.start()
    _new_generation(cluster, "/quorum", "/renewlog")
    cluster.freeze("generation")
    if cluster.release.level >= 3:
        cluster.start()
        contents.begin_operation(cluster)
        cluster.change()
        cluster.crash()
        cluster.freeze("operation")


def disk(cluster: OldCluster) -> None:
    """Two nodes with a quorum disk, which they replace by another one, and then by a majority with a witness."""
    directory = cluster.machine.directory
    _common_cases(cluster, f"{ROOT}/quorum.disk", 2)
    cluster.start()
    _new_generation(cluster, "/quorum", f"/path:{ROOT}/second.disk")
    (directory / "quorum.disk").unlink()
    cluster.freeze("generation")
    cluster.start()
    _new_generation(cluster, "/quorum:majority")
    cluster.start()
    (directory / "witness").mkdir()
    cluster.run("/quorum", f"/witness:{ROOT}/witness", "/force")
    eventually(lambda: cluster.config()["witness"]["opened"] == cluster.config()["voters_version"], "the witness opens")
    cluster.change()
    cluster.crash()
    (directory / "second.disk").unlink()
    cluster.freeze("witness")


def local(cluster: OldCluster) -> None:
    """One node with a local quorum."""
    cluster.create("local")
    contents.install_programs(cluster)
    cluster.grow(1)
    contents.fill(cluster)
    if cluster.release.level in (1, 2):
        contents.postgresql_synchronous_set(cluster)
    cluster.change()
    cluster.crash()
    cluster.freeze("crash")
    cluster.start()
    cluster.change()
    _backups(cluster)
    cluster.machine.stop()
    cluster.freeze("clean")


def continued(cluster: OldCluster) -> None:
    """A cluster of an earlier release, run and changed by this one. The upgrade of the oldest is then finished."""
    cluster.start()
    cluster.change()
    cluster.run("res", "Idle IP", "/priv", "Address=192.0.2.51")
    cluster.change()
    cluster.crash()
    cluster.freeze("crash")
    cluster.keep_databases()
    cluster.start()
    cluster.change()
    level = cluster.config()["level"]
    cluster.machine.stop()
    cluster.freeze("clean")
    if level > 0:
        return
    cluster.start()
    cluster.run("upgrade", "finish")
    cluster.change()
    assert cluster.config()["level"] == cluster.release.level
    cluster.crash()
    cluster.freeze("finished-crash")
    cluster.freeze("finished-behind", old_databases=True)
    cluster.start()
    cluster.change()
    cluster.machine.stop()
    cluster.freeze("finished-clean")


def _common_cases(cluster: OldCluster, quorum: str, size: int) -> None:
    cluster.create(quorum)
    cluster.freeze("created")
    contents.install_programs(cluster)
    cluster.grow(size)
    cluster.change()
    cluster.machine.stop()
    cluster.keep_databases()

    cluster.start()
    contents.fill(cluster)
    cluster.change()
    cluster.crash()
    cluster.freeze("crash")
    cluster.freeze("behind", old_databases=True)

    cluster.start()
    cluster.change()
    _backups(cluster)
    cluster.machine.stop()
    cluster.freeze("clean")
    shutil.rmtree(cluster.machine.directory / "backups", ignore_errors=True)

    cluster.start()
    cluster.machine.stop(1)
    eventually(lambda: not cluster.config()["nodes"]["1"]["up"], "NODE1 is down", timeout_s=60)
    cluster.wait_online()
    cluster.change()
    cluster.crash()
    cluster.freeze("unequal")


def _new_generation(cluster: OldCluster, *command: str) -> None:
    before = cluster.config()["quorum"]["generation"]
    cluster.run(*command)
    eventually(lambda: cluster.config()["quorum"]["generation"] > before, "a new log begins")
    cluster.wait_formed()
    cluster.change()
    cluster.machine.stop()


def _backups(cluster: OldCluster) -> None:
    """Write an export and a backup in the cluster of three nodes, and an encrypted backup in that of one."""
    level, size = cluster.release.level, len(cluster.machine.nodes)
    (cluster.machine.directory / "backups").mkdir()
    if level >= 1 and size == 3:
        cluster.run(f"/export:{ROOT}/{cases.EXPORT}")
        cluster.run(f"/backup:{ROOT}/{cases.BACKUP}")
    if level >= 2 and size == 1:
        (cluster.machine.directory / "scratch/passphrase").write_text(cases.PASSPHRASE)
        cluster.run(f"/backup:{ROOT}/{cases.ENCRYPTED_BACKUP}", f"/passphrasefile:{ROOT}/scratch/passphrase")


def pack(frozen: Path, moments: list[str], archive: Path) -> None:
    """Pack the cases of a run. They differ little, so the compressor's dictionary must reach back over a whole one."""
    options = ("--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner")
    compressor = "--use-compress-program=xz --lzma2=preset=6,dict=32MiB"
    subprocess.run(["tar", "-c", *options, compressor, "-f", archive, "-C", frozen, *moments], check=True)


def write(release: Release, name: str, run: Callable[[OldCluster], None], origin: str = "") -> None:
    """Write the archive of one run, which begins with nothing or with the stored case ``origin``."""
    scratch = Path(tempfile.mkdtemp(prefix="stored-"))
    print(f"{release.version}/{name} runs in {scratch}, which is kept after a failure", flush=True)
    directory, frozen = scratch / "machine", scratch / "frozen"
    directory.mkdir(mode=0o755)
    if origin:
        cases.case_named(origin).unpack(directory)
        shutil.rmtree(directory / "backups", ignore_errors=True)
    with Machine(directory) as machine, contextlib.closing(OldCluster(machine, release, frozen)) as cluster:
        run(cluster)
    target = cases.STORED / release.version
    target.mkdir(exist_ok=True)
    pack(frozen, list(cluster.expectations), target / f"{name}.tar.xz")
    (target / f"{name}.json.xz").write_bytes(lzma.compress(json.dumps(cluster.expectations).encode()))
    shutil.rmtree(scratch)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.stored_data.write")
    parser.add_argument("version", choices=[release.version for release in RELEASES])
    parser.add_argument("runs", nargs="*", help="the archives to write, such as raft; by default all")
    options = parser.parse_args()
    (release,) = (each for each in RELEASES if each.version == options.version)
    runs = {run.__name__: partial(write, run=run) for run in (raft, disk, local)}
    for level, kind in CONTINUED.get(release.version, ()):
        runs[f"level{level}-{kind}"] = partial(write, run=continued, origin=f"{RELEASES[level].version}/{kind}-clean")
    for name in options.runs or runs:
        runs[name](release, name)


if __name__ == "__main__":
    main()
