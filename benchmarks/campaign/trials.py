"""The fault campaign: one database under write load goes through the planned faults, and is checked after each."""

from __future__ import annotations

import contextlib
import json
import os
import random
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Final

from benchmarks.campaign import checks
from benchmarks.campaign.checks import Row
from benchmarks.campaign.faults import KINDS, ROLES, Trial
from benchmarks.campaign.scene import Scene
from benchmarks.campaign.subject import Subject, new_lab
from benchmarks.campaign.writers import Load, Writer
from benchmarks.faults.trial import gaps
from cluster_cli.lab.lab import Lab, WaitTimeout, eventually

CATCH_UP_S: Final = 20.0
"""How long the replicas have to catch up under load. On a busy host, they may apply more slowly than clients write."""


def run(make_database: Callable[[Lab], Subject], trials: Iterable[Trial], logs: Path) -> Iterator[Row]:
    """Yield the result of each trial. After a violation, the logs are saved and a new database takes over."""
    pending = deque(trials)
    while pending:
        with new_lab(slow_disks=True) as lab:
            database = make_database(lab)
            try:
                database.create()
                database.settle()
                with Load(lab, database.address, database.dialect).started() as load:
                    eventually(lambda: all(client.acknowledged for client in load.clients), "all clients commit")
                    yield from _until_violation(Campaign(database, load), pending, logs)
            except BaseException:
                database.save_logs(logs / "aborted")
                raise


def _until_violation(campaign: Campaign, pending: deque[Trial], logs: Path) -> Iterator[Row]:
    while pending:
        trial = pending.popleft()
        row = campaign.run_trial(trial)
        row["violations"] = checks.violations(row)
        if row["violations"]:
            directory = logs / f"{trial.number}-{trial.kind}"
            campaign.save_evidence(directory)
            yield row | {"logs": str(directory)}
            return
        yield row


class Campaign:
    """The trials on one database."""

    def __init__(self, database: Subject, load: Load) -> None:
        self._database = database
        self._load = load
        self._lab = database.lab
        self._checked_until_s = time.monotonic()
        self._counted = 0
        self._contents: list[object] = []
        self._first_answer = 0
        """The index of the client's last commit before the current trial."""

    def run_trial(self, trial: Trial) -> Row:
        """Inject a fault, repair it, and check the database."""
        kind, rng = KINDS[trial.kind], random.Random(trial.seed)
        started_s = time.monotonic()
        self._first_answer = max(len(self._load.client.acknowledged) - 1, 0)
        nodes = self._database.roles()
        assert self._await_service(), "the clients are not served before the fault"
        self._wait(rng.random())
        row: Row = asdict(trial) | {"nodes": [node.name for node in nodes], "served": None, "error": ""}
        row |= {"at": time.strftime("%H:%M:%S"), "pauses_node": trial.kind == "stall-node"}
        fault_s = time.monotonic()
        with contextlib.ExitStack() as undo:
            scene = Scene(
                database=self._database,
                nodes=nodes,
                target=nodes[ROLES.index(trial.role)],
                rng=rng,
                wait=self._wait,
                await_service=self._await_service,
                undo=undo,
            )
            try:
                kind.inject(scene)
            except AssertionError as error:
                row["error"] = str(error)
            injected_s = time.monotonic()
            self._wait(rng.uniform(*kind.hold_s))
            if trial.role in kind.tolerable:
                row["served"] = self._await_service(injected_s)
            row |= {"notes": scene.notes, "lasted_s": round(time.monotonic() - fault_s, 1)}
        row |= self._recover(fault_s)
        row |= self._check(fault_s, is_recovered=row["recovery_s"] is not None)
        return row | {"took_s": round(time.monotonic() - started_s, 1), "load": round(os.getloadavg()[0], 1)}

    def _answers_s(self, since_s: float = 0) -> list[float]:
        recent = self._load.client.acknowledged[self._first_answer :]
        return [ended_s for _, _, ended_s in recent if ended_s > since_s]

    def _wait(self, seconds: float) -> None:
        until_s = time.monotonic() + seconds
        while (left_s := until_s - time.monotonic()) > 0:
            self._database.supervise()
            time.sleep(min(left_s, 0.2))

    def _await_service(self, since_s: float | None = None) -> bool:
        """Return whether the client commits steadily again in time, counting only the time after ``since_s``."""
        since_s = since_s or time.monotonic()

        def is_served() -> bool:
            self._database.supervise()
            return checks.is_served(self._answers_s(), since_s, time.monotonic())

        try:
            eventually(is_served, "the client commits", timeout_s=self._database.service_limit_s)
        except WaitTimeout:
            return False
        return True

    def _recover(self, fault_s: float) -> Row:
        """End all faults. Return the outage, and the time until both replicas follow again."""
        repaired_s = time.monotonic()
        try:
            for node in self._lab.nodes:
                node.heal()
                if not node.up:
                    self._database.boot(node)
            is_served = self._await_service(repaired_s - checks.STABLE_S)
            assert is_served, "the clients are not served after the repair"
        except AssertionError as error:
            return {"recovery_s": None, "obstacle": str(error)[:500], **self._outage(fault_s)}
        outage, served_s = self._outage(fault_s), time.monotonic()
        try:
            with self._load.paused(after_s=CATCH_UP_S):
                self._database.settle()
        except AssertionError as error:
            return {"recovery_s": None, "obstacle": str(error)[:500], **outage}
        if time.monotonic() - served_s < CATCH_UP_S:
            outage = self._outage(fault_s)
        else:
            outage["load_paused"] = True
        return {"recovery_s": round(time.monotonic() - repaired_s, 2), **outage}

    def _outage(self, fault_s: float) -> Row:
        silences = gaps([fault_s, *self._answers_s(fault_s)], fault_s, time.monotonic())
        return {"outage_s": round(max(length_s for _, length_s in silences), 3)}

    def _check(self, fault_s: float, *, is_recovered: bool) -> Row:
        """Compare the servers with each other, and with all commits that were acknowledged so far."""
        self._load.check_alive()
        with self._load.paused():
            converged = self._converges() if is_recovered else None
            lost = self._lost()
        since_s, self._checked_until_s = self._checked_until_s, time.monotonic()
        total = sum(len(writer.acknowledged) for writer in self._load.committers)
        acknowledged, self._counted = total - self._counted, total

        def overlaps(probes: list[Writer]) -> list[Row]:
            periods = checks.overlaps([span for probe in probes for span in probe.spans], since_s)
            return [period | {"from_s": round(period["from_s"] + since_s - fault_s, 3)} for period in periods]

        probed = any(span.to_s > since_s for probe in self._load.rollback_probes for span in probe.spans)
        assert probed, "no probe could write to any server, so two writable servers would go unnoticed"
        return {
            "acknowledged": acknowledged,
            "lost": len(lost),
            "first_lost": [
                {"writer": name, "number": number, "acknowledged_s": round(ended_s - fault_s, 3)}
                for ended_s, name, number in sorted(lost)[:10]
            ],
            "converged": converged,
            "committed_twice": overlaps(self._load.commit_probes),
            "writable_twice": overlaps(self._load.rollback_probes),
        }

    def _converges(self) -> bool:
        try:
            eventually(self._are_equal, "the servers are equal", timeout_s=self._database.recovery_limit_s)
        except WaitTimeout:
            return False
        return True

    def _are_equal(self) -> bool:
        """Commit what is in doubt, as a transaction manager would, and compare the servers."""
        dialect = self._database.dialect
        contents = []
        try:
            for node in self._database.roles():
                with dialect.session_on(node) as session:
                    for name in dialect.prepared(session) if dialect.is_writable(session) else ():
                        session.execute(dialect.commit_prepared(name))
                    contents.append([dialect.prepared(session), dialect.contents(session)])
        except OSError:
            return False
        self._contents = contents
        return all(other == contents[0] for other in contents)

    def _lost(self) -> set[tuple[float, str, int]]:
        """Return the time, writer and number of each acknowledged commit that a writable server lacks."""
        # Copy the records first: a commit that is acknowledged after a server was read would seem lost.
        records = [(writer.name, list(writer.acknowledged)) for writer in self._load.committers]
        dialect = self._database.dialect
        lost = set()
        for node in self._database.writable():
            with dialect.session_on(node) as session:
                stored = set(map(int, dialect.prepared(session)))
                stored |= dialect.stored_numbers(session)
            for name, commits in records:
                times_s = {number: ended_s for number, _, ended_s in commits}
                lost |= {(times_s[number], name, number) for number in checks.missing(times_s, stored)}
        return lost

    def save_evidence(self, directory: Path) -> None:
        """Save the logs of all nodes, and the writers' records with times of the wall clock."""
        self._database.save_logs(directory)
        offset_s = time.time() - time.monotonic()
        history = [
            {
                "writer": writer.name,
                "commits": writer.commits,
                "succeeded": [(span.from_s + offset_s, span.to_s + offset_s) for span in writer.spans],
                "acknowledged": [(number, ended_s + offset_s) for number, _, ended_s in writer.acknowledged],
            }
            for writer in (*self._load.committers, *self._load.rollback_probes)
        ]
        (directory / "writers.json").write_text(json.dumps(history))
        (directory / "contents.json").write_text(json.dumps(self._contents, indent=1))
