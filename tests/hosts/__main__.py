"""The commands ``up`` and ``on`` of script/test-hosts."""

import os
import signal
import sys

from tests.hosts.machine import DebianMachine, cache
from tests.hosts.site import booted
from tests.machines.pair import Pair


def keep_up() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with booted(cache() / "up") as pair:
        (pair.directory / "pid").write_text(str(os.getpid()))
        print(f"The machines are up. Their consoles are logged in {pair.directory}.", flush=True)
        signal.pause()


def run_on(name: str, command: str) -> None:
    done = Pair(cache() / "up", DebianMachine)[name].run(command)
    sys.stdout.write(done.stdout)
    sys.stderr.write(done.stderr)
    sys.exit(done.returncode)


if __name__ == "__main__":
    {"up": keep_up, "on": run_on}[sys.argv[1]](*sys.argv[2:])
