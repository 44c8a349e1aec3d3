"""SMB write-through benchmark: the time of copies with ``WriteThrough``, as a ratio to the time without it.

Run ``python -m benchmarks.file_servers.write_through`` as root. Two shares of one lab file server, on ext4 in a file
of the temporary directory, receive the same files from smbclient in alternating rounds. Each time includes the logon.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Final

from cluster_cli.lab.lab import NETWORK, Lab, environment
from tests.lab.cluster import Cluster

ADDRESS: Final = f"{NETWORK}.210"
DISK: Final = "/srv/FILES"
WORKLOADS: Final = {"1 file of 128 MiB": (1, 128 << 20), "300 files of 16 KiB": (300, 16 << 10)}


def _serve(lab: Lab) -> None:
    """Bring the guest shares ``through`` and ``cached`` online."""

    def command(*words: str) -> None:
        lab[1].cluster(*words, timeout_s=180).check_returncode()

    disk = lab.directory / "disk"
    Cluster(lab).form("vm")
    lab[1].run("mkfs.ext4", "-qF", "-E", "lazy_itable_init=0,lazy_journal_init=0", str(disk), "1G").check_returncode()
    command("group", "create", "FILES", "--template", "file-server", f"address={ADDRESS}/24", f"disk={disk}")
    command("resource", "start", "FILES Server", "--timeout", "120")
    for name, setting in (("through", "WriteThrough=1"), ("cached", "WriteThrough=0")):
        lab[1].run("install", "-d", "-m", "777", f"{DISK}/{name}").check_returncode()
        values = (f"ShareName={name}", f"Path={name}", "Guest=1", "Security=Everyone,grant,C", setting)
        command("resource", "create", name, "--group", "FILES", "--type", "File Share", *values)
        command("resource", "add-dependency", name, "FILES Server")
        command("resource", "start", name, "--timeout", "120")


def _copy_s(lab: Lab, share: str, source: Path) -> float:
    """Return the time that copying the files of a directory to an empty share takes."""
    lab[1].run("sh", "-c", f"rm -f {DISK}/{share}/*; sync -f {DISK}", timeout_s=120).check_returncode()
    words = ("smbclient", f"//{ADDRESS}/{share}", "-U", "%", "-c", f"lcd {source}; prompt; mput *")
    begun_s = time.monotonic()
    subprocess.run(lab.enter_client(*words), check=True, capture_output=True, env=environment())
    elapsed_s = time.monotonic() - begun_s
    lab[1].run("diff", "-r", str(source), f"{DISK}/{share}", timeout_s=120).check_returncode()
    return elapsed_s


def main() -> None:
    """Print the median times and the ratios of each workload."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=7)
    rounds = parser.parse_args().rounds
    with tempfile.TemporaryDirectory(prefix="lab-") as name, Lab(directory=Path(name), nodes=1, own_files=True) as lab:
        lab.directory.chmod(0o755)
        _serve(lab)
        for workload, (count, size) in WORKLOADS.items():
            source = Path(tempfile.mkdtemp(dir=name))
            for number in range(count):
                (source / str(number)).write_bytes(os.urandom(size))
            pairs = [(_copy_s(lab, "through", source), _copy_s(lab, "cached", source)) for _ in range(rounds)]
            through_s, cached_s = map(statistics.median, zip(*pairs, strict=True))
            ratios = sorted(first / second for first, second in pairs)
            print(
                f"{workload}: {through_s:.2f} s with WriteThrough, {cached_s:.2f} s without; ratio "
                f"{statistics.median(ratios):.1f} ({ratios[0]:.1f} to {ratios[-1]:.1f})"
            )


if __name__ == "__main__":
    main()
