"""The groups WEB and SQL as their clients and administrators see them."""

import re
import subprocess
import threading
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager

from tests.machines.forming import query, wait_nodes_up, wait_witness_open
from tests.machines.pair import wait_for

WEB_ADDRESS = "10.77.0.200"
SQL_ADDRESS = "10.77.0.50"
GROUPS = ("WEB", "SQL")


def web_answers() -> bool:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://{WEB_ADDRESS}:8000/", timeout=10) as response:
            return response.read() == b"Version 1\n"
    except OSError:
        return False


def sql(statement: str) -> list[str]:
    """Return the rows of a statement, or none if it has failed or caused a warning."""
    url = f"postgresql://shop:secret@{SQL_ADDRESS}/shop?connect_timeout=10"
    command = ["timeout", "20", "psql", "-XqAt", url, "-c", statement]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return [] if done.returncode or done.stderr else done.stdout.split()


@contextmanager
def no_commit_lost() -> Iterator[None]:
    """Commit rows before, during and after the block, and verify that all acknowledged ones exist."""
    acknowledged = []
    stopping = threading.Event()

    def write():
        while not stopping.wait(4):
            acknowledged.extend(sql("insert into orders values (gen_random_uuid()) returning id"))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_for(lambda: len(acknowledged) >= 2, "the database commits")
        yield
        count = len(acknowledged)
        wait_for(lambda: len(acknowledged) > count, "the database commits again")
    finally:
        stopping.set()
        writer.join()
    assert set(acknowledged) <= set(sql("select id from orders"))


def runs(machine, group: str) -> bool:
    return [(row["node"], row["state"]) for row in query(machine, f"group {group}") or ()] == [(machine.name, "Online")]


def wait_served_by(machine) -> None:
    wait_for(lambda: all(runs(machine, group) for group in GROUPS), f"{machine.name} runs the groups")
    wait_for(web_answers, "the web server answers")


def wait_redundant(pair) -> None:
    """Wait until either machine could fail."""
    for machine in pair.machines:
        machine.wait_booted()
        wait_nodes_up(machine, 2)
        wait_witness_open(machine)

    def is_in_sync():
        return re.search("replica +streaming +yes", pair["NODE1"].cluster("postgresql status SQL", check=False))

    wait_for(is_in_sync, "the replica is in sync")


def active_and_standby(pair):
    """Move WEB to the primary's machine. Return that machine and the other."""
    wait_redundant(pair)
    (active,) = (machine for machine in pair.machines if runs(machine, "SQL"))
    if not runs(active, "WEB"):
        active.cluster(f"group move WEB {active.name} --wait")
    return active, pair.other(active)
