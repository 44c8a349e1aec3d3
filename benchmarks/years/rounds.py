"""The steps of one round. NODE1 is never restarted, NODE2 crashes, and NODE3 is off while the year passes."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from benchmarks.mariadb.databases import as_root
from benchmarks.years.client import DIALECTS
from benchmarks.years.credentials import use_credentials
from benchmarks.years.setting import STEP_TIMEOUT_S, Setting
from cluster_cli.lab.lab import Node, eventually

MOVING: Final = ("WEB", "PG", "MARIA")
CHANGES: Final = 500
BATCH: Final = 500
PROGRAMS: Final = 3
DAY_S: Final = 86_400
CLOCK_QUERIES: Final = {"PG": "select extract(epoch from now())", "MARIA": "select unix_timestamp()"}


def make_changes(setting: Setting, count: int = CHANGES) -> None:
    """Change a private property many times. Each change is an event."""
    changes = [("Group", "set_private", "NOTES", [{"name": "Note", "text": str(note)}], []) for note in range(BATCH)]
    with setting.api() as api:
        for _ in range(count // BATCH):
            api.change_many(changes)


def _rotate_binary_log(setting: Setting) -> None:
    """Rotate as a year of writes would. Only then does MariaDB delete the expired logs that NODE3 needs."""
    as_root(setting.lab[1], "flush local binary logs")


def pass_year(setting: Setting) -> None:
    """Shut NODE3 down, advance the date, and check that the task and the database servers have the new one."""
    away = setting.lab[3]
    away.stop_service()
    away.wait_service_exit(STEP_TIMEOUT_S)
    away.crash()
    setting.wait_until_served()
    _rotate_binary_log(setting)
    setting.calendar.advance()
    for group in DIALECTS:
        session = setting.session(group)
        ((server_s,),) = session.execute(CLOCK_QUERIES[group])
        session.close()
        assert abs(float(server_s) - setting.calendar.now_s()) < DAY_S, f"{group} has the time {server_s}"


def _runs_today(setting: Setting) -> int:
    path = setting.shared / "runs"
    times_s = map(int, path.read_text().split()) if path.exists() else ()
    return sum(abs(at_s - setting.calendar.now_s()) < DAY_S for at_s in times_s)


def run_task(setting: Setting) -> None:
    """Wait for the one run that makes up for the year, and request another."""
    eventually(lambda: _runs_today(setting), "the task has run with the new date", timeout_s=STEP_TIMEOUT_S)
    setting.command("task", "run", "nightly", "--wait")
    assert _runs_today(setting) in (2, 3), "missed runs were repeated"  # The third is due if it is 03:00 now.


def replace_programs(setting: Setting) -> None:
    """Create, start and delete programs that print a line, under names that were never used."""
    group = f"TEMPORARY{setting.calendar.year}"
    command = [{"name": "CommandLine", "text": "sh -c 'date; exec sleep 1d'"}]
    with setting.api() as api:
        api.change("Group", "create", group)
        for number in range(PROGRAMS):
            api.change("Resource", "create", f"{group}-{number}", "Generic Application", group)
            api.change("Resource", "set_private", f"{group}-{number}", command, [])
    setting.command("group", "start", group, "--on", "NODE1", "--wait")
    setting.command("group", "delete", group, "--force", "--wait")


def _power_on(setting: Setting, node: Node) -> None:
    node.boot()
    node.start_service()
    setting.settle()


def return_after_year(setting: Setting) -> None:
    """Start NODE3 again."""
    _rotate_binary_log(setting)
    _power_on(setting, setting.lab[3])


def move_groups(setting: Setting, node: str) -> None:
    """Move those of the groups to a node that are elsewhere."""
    groups = [group for group in MOVING if setting.cluster.group(group, on=setting.lab[1]).node != node]
    with ThreadPoolExecutor() as pool:
        moves = [pool.submit(setting.command, "group", "move", group, node, "--wait") for group in groups]
    for move in moves:
        move.result()
    setting.settle()


def move_and_crash(setting: Setting) -> None:
    """Move the groups to NODE2, crash it, and gather them on NODE1 once it is back."""
    move_groups(setting, "NODE2")
    setting.wait_until_served()
    setting.lab[2].crash()
    setting.wait_until_served()
    _power_on(setting, setting.lab[2])
    move_groups(setting, "NODE1")


def deploy(setting: Setting) -> None:
    """Roll a release out to the farm."""
    setting.command("deploy", "set", "site", f"Environment=RELEASE={setting.calendar.year}")


def restart_in_place(setting: Setting) -> None:
    """Restart the service of NODE3 while its resources run."""
    setting.command("node", "restart", "NODE3", "--wait")
    setting.settle()


def discard_kept_data(setting: Setting) -> None:
    """Delete the data that MariaDB's replicas set aside when they were cloned. The product leaves that to the user."""
    for label in {kept["label"] for kept in setting.query("replica", "kept", "MARIA")}:
        print(f"year {setting.calendar.year}: discarding {label}")
        setting.command("replica", "discard", "MARIA", label, "--force")


STEPS: Final = (
    pass_year,
    make_changes,
    replace_programs,
    run_task,
    return_after_year,
    deploy,
    use_credentials,
    move_and_crash,
    restart_in_place,
    discard_kept_data,
)


def run_round(setting: Setting) -> None:
    """Run all steps, and print how long each took."""
    for step in STEPS:
        start_s = time.monotonic()
        step(setting)
        print(f"year {setting.calendar.year}: {step.__name__}: {time.monotonic() - start_s:.0f} s", flush=True)
    setting.wait_until_served()
