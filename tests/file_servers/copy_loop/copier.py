"""Program of the emulated client: copies files to each mount as ``cp`` does, without fsync, and reports each outcome.

It reads ``copy NAME MOUNT-ARGUMENTS`` and ``verify`` from its input. Each output line is ``@`` and JSON.
"""

import hashlib
import itertools
import json
import os
import random
import subprocess
import sys
import threading

CHUNK = 64 << 10
SIZES = (0, 1, 4_096, 20_000, 70_000, 300_000, 1_100_000)
WEIGHTS = (2, 2, 6, 6, 4, 2, 1)
PAUSE_S = 0.05


def report(**fields):
    os.write(1, f"@{json.dumps(fields)}\n".encode())


def rename(old, new):
    """Rename a file. An NFS client repeats a rename whose reply was lost, and the next server then lacks the old name.

    The file counts as acknowledged in that case, so it is reported as damaged unless the first rename has survived.
    """
    try:
        os.rename(old, new)
    except FileNotFoundError:
        if not old.startswith("/run/nfs"):
            raise
        report(event="repeated", mount=old.split("/")[2], name=new)


def copy_one(directory, number):
    """Write one file, and return its name and checksum. Every third file is renamed afterwards, as rsync does."""
    generator = random.Random(f"{directory}/{number}")
    data = generator.randbytes(generator.choices(SIZES, WEIGHTS)[0])
    name = f"{number // 50}/{number}"
    final = f"{directory}/{name}"
    first = f"{final}.part" if number % 3 == 0 else final
    os.makedirs(os.path.dirname(final), exist_ok=True)
    with open(first, "wb") as file:
        for offset in range(0, len(data), CHUNK):
            file.write(data[offset : offset + CHUNK])
    if first != final:
        rename(first, final)
    return name, hashlib.sha256(data).hexdigest()


class Copier(threading.Thread):
    def __init__(self, name, arguments):
        super().__init__(name=name)
        self.point, self.stopping, self.acknowledged = f"/run/{name}", threading.Event(), {}
        self._mount = ["mount", "-o", "X-mount.mkdir", *arguments, self.point]
        subprocess.run(self._mount, check=True)

    def run(self):
        for number in itertools.count():
            try:
                name, checksum = copy_one(self.point, number)
            except OSError as error:
                report(event="error", mount=self.name, error=str(error))
            else:
                self.acknowledged[name] = checksum
                report(event="acknowledged", mount=self.name, name=name, checksum=checksum)
            if self.stopping.wait(PAUSE_S):
                return

    def damaged(self):
        """Return the acknowledged files that are missing or different. A new mount has nothing in its cache."""
        subprocess.run(["umount", self.point], check=True)
        subprocess.run(self._mount, check=True)
        return [name for name, checksum in self.acknowledged.items() if self._checksum(name) != checksum]

    def _checksum(self, name):
        try:
            with open(f"{self.point}/{name}", "rb") as file:
                return hashlib.file_digest(file, "sha256").hexdigest()
        except FileNotFoundError:
            return None


def main():
    copiers = []
    report(event="ready")
    for line in sys.stdin:
        match line.split():
            case ["copy", name, *arguments]:
                copiers.append(Copier(name, arguments))
                copiers[-1].start()
            case ["verify"]:
                for copier in copiers:
                    copier.stopping.set()
                for copier in copiers:
                    copier.join()
                report(event="verified", damaged={copier.name: copier.damaged() for copier in copiers})


if __name__ == "__main__":
    main()
