"""A management board for an emulated machine: OpenIPMI's simulator, which runs this module as its power switch."""

import os
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.hosts.machine import DebianMachine, cache
from tests.machines.pair import SECOND_HOST, Machine

CONFIGURATION = """name "bmc"
set_working_mc 0x20
startlan 1
  addr {address} {port}
  priv_limit admin
  allowed_auths_callback md5
  allowed_auths_user md5
  allowed_auths_operator md5
  allowed_auths_admin md5
  guid a123456789abcdefa123456789abcdef
endlan
chassis_control "{switch}"
user 2 true "admin" "secret" admin 10 md5
"""
COMMANDS = """mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02
mc_enable 0x20
"""


def port_of(machine: Machine) -> int:
    return 6230 + machine.number


def agent_parameters(machine: Machine) -> str:
    """Return the parameters with which fence_ipmilan reaches the machine's board."""
    return f"ip={SECOND_HOST} ipport={port_of(machine)} username=admin password=secret lanplus=1 cipher=3"


@contextmanager
def management_board(machine: Machine) -> Iterator[None]:
    directory = machine.directory
    switch = shlex.join([sys.executable, "-m", __name__, str(directory.parent), str(machine.number)])
    (directory / "bmc.conf").write_text(CONFIGURATION.format(address=SECOND_HOST, port=port_of(machine), switch=switch))
    (directory / "bmc.emu").write_text(COMMANDS)
    programs = cache() / "openipmi/usr"
    options = ["-n", "-c", directory / "bmc.conf", "-f", directory / "bmc.emu", "-s", directory]
    environment = {**os.environ, "LD_LIBRARY_PATH": str(programs / "lib/x86_64-linux-gnu")}
    with (directory / "bmc.log").open("w") as log:
        board = subprocess.Popen([programs / "bin/ipmi_sim", *options], env=environment, stdout=log, stderr=log)
    try:
        yield
    finally:
        board.kill()
        board.wait()


def switch_power(directory: str, number: str, *request: str) -> None:
    machine = DebianMachine(Path(directory), int(number))
    match request:
        case ("get", "power"):
            print(f"power:{machine.is_on:d}")
        case ("set", "power", "0"):
            machine.crash()
        case ("set", "power", "1"):
            if not machine.is_on:
                machine.power_on()
        case _:
            sys.exit(f"unsupported request: {request}")


if __name__ == "__main__":
    switch_power(*sys.argv[1:])
