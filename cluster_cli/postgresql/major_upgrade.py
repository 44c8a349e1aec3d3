"""The steps of a major upgrade and of its rollback. The recorded phase lets a repeated command continue.

- ``convert``: stop the database, and run pg_upgrade on the node of its last primary. The old version may still be
  started anywhere. That begins a new term, and the conversion is then repeated.
- ``exchange``: put the new data in place. From here on, only that node can be promoted.
- ``start``: promote it.
- ``finish``: set the replicas' data aside, create statistics, and take a backup.

A rollback begins at ``exchange``, with the kept data in the place of the converted ones.
"""

from __future__ import annotations

import shlex
import time
from typing import Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.api.requests import Change
from cluster_cli.postgresql import procedure
from cluster_cli.postgresql.database import Database, failure
from cluster_cli.postgresql.procedure import REPEAT, Findings, Record, run_when_free
from cluster_cli.render import Screen, printable
from cluster_cli.session import CommandFailed

RECORD: Final = "State.Upgrade"
STAGED: Final = "upgrade"


def check_replicas(database: Database, findings: Findings) -> list[str]:
    """Return the nodes whose servers run, and add a problem for each other one. Fail if there is no primary."""
    if not database.primary_node:
        raise failure(f"{database.group} has no primary. Bring it online first.", "not-running")
    paused = {each["name"] for each in database.session.call(api.node.status()) if each["state"] == "Paused"}
    for each in database.nodes:
        if each["name"] in paused:
            findings.add(each["name"], {"problems": ["the node is paused. Resume it"]})
        elif not each["role"]:
            findings.add(each["name"], {"problems": [f"the {'replica' if each['up'] else 'node'} is down. Start it"]})
    return [each["name"] for each in database.nodes if each["role"]]


class MajorUpgrade:
    """The major upgrade of one database."""

    def __init__(self, database: Database) -> None:
        self._database, self._session = database, database.session
        self._record = Record(database, RECORD)
        self._command = f"cluster postgresql upgrade {shlex.quote(database.group)}"

    def upgrade(self, version: str, programs: str) -> Screen:
        """Begin or continue the upgrade to a version."""
        record = self._record
        if record.phase not in ("", "done"):
            new = record["new"]
            if record["back"] or version != new["version"] or programs not in ("", new["programs"]):
                options = "--rollback" if record["back"] else f"--to {new['version']}"
                raise failure(f"An earlier command is unfinished. Complete it with: {self._command} {options}")
            if self._session.whatif:
                return self._screen(f"The interrupted upgrade would continue with the step '{record.phase}'.")
            if record.phase != "convert" or record["term"] == self._database.term:
                return self._continue()
            programs = new["programs"]
            self._abandon()
        return self._begin(version, programs) or self._continue()

    def _begin(self, version: str, programs: str) -> Screen | None:
        """Check all nodes and record the plan. Return the report if the command ends with the check."""
        database, findings = self._database, Findings()
        running, node, term = check_replicas(database, findings), database.primary_node, database.term
        facts = database.job(node, "upgrade.inspect_primary")
        data = {"group": database.group, "from": facts["version"], "to": version}
        if version == facts["version"]:
            return Screen(text=f"{database.group} already runs PostgreSQL {version}.", data=data)
        if int(version) < int(facts["version"]):
            problem = f"{database.group} runs PostgreSQL {facts['version']}, and pg_upgrade cannot downgrade it."
            raise failure(f"{problem} To undo an upgrade, use --rollback.", "bad-argument")
        new = {"version": version, "programs": programs}
        for name in running:
            findings.ask(
                name, lambda on: database.job(on, "upgrade.check", **new, primary=facts, is_primary=on == node)
            )
        plan = [
            f"{database.group} would be upgraded from PostgreSQL {facts['version']} to {version} on {node}.",
            "It would be down while pg_upgrade copies it, and could not fail over until a replica is rebuilt.",
        ]
        if report := findings.verdict(self._session, plan, data):
            return report
        if database.properties().get("BackupStanza"):
            database.job(node, "backup.archive_now")
        made = [name for name in running if run_when_free(database, name, "upgrade.inspect_data")["made"]]
        database.refresh()
        if database.term != term:
            raise failure(f"The primary of {database.group} changed during the check. Repeat the command.")
        self._record.values = {}
        self._record.update(
            phase="convert",
            back=False,
            node=node,
            converted_on=node,
            term=term,
            old={"version": facts["version"], "programs": str(database.properties().get("ProgramFolder") or "")},
            new=new,
            template=facts["catalog"]["template"],
            slots=list(facts["slots"]),
            made=made,
            readers=[each for each in database.reader_groups if each in database.started_groups],
            use=STAGED,
            keep_as=_label("upgrade"),
            since=time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime()),
        )
        return None

    def _continue(self) -> Screen:
        record = self._record
        steps = {"convert": self._convert, "exchange": self._exchange, "start": self._start, "finish": self._finish}
        while record.phase != "done":
            self._refuse_other_version()
            if record.phase != "finish" and not self._is_up(record["node"]):
                problem = f"{record['node']} is down, and the operation continues there."
                raise failure(f"{problem} Start it and repeat the command, or run: {self._command} --rollback")
            steps[record.phase]()
        group, other = self._database.group, record["new" if record["back"] else "old"]["version"]
        return self._screen(
            f"{group} runs PostgreSQL {self._target['version']}, with the primary on {self._database.primary_node}.",
            f"The data of PostgreSQL {other} are kept as {record['keep_as']}; see: cluster postgresql kept"
            f" {shlex.quote(group)}",
        )

    def _refuse_other_version(self) -> None:
        """Fail if an administrator has promoted data of the other version, whose new commits must not be set aside."""
        database, record = self._database, self._record
        database.refresh()
        node = database.primary_node
        if not node or record.phase == "convert" or (record["back"] and record.phase == "exchange"):
            return
        version = run_when_free(database, node, "upgrade.inspect_data")["version"]
        if version == self._target["version"]:
            return
        problem = f"{database.group} was started with PostgreSQL {version} on {node} meanwhile"
        if record["back"]:
            record.update(phase="done", back=False, keep_as=record["use"])
            raise failure(f"{problem}, so the rollback is cancelled. Reinitialise the replicas that have failed.")
        plan = {"node": node, "use": record["keep_as"], "keep_as": _label("rollback"), "rebuilt": []}
        record.update(phase="start", back=True, **plan)
        remedy = f"To let all nodes replicate from it again, run: {self._command} --rollback"
        raise failure(f"{problem}, so the upgrade cannot continue. {remedy}")

    @property
    def _target(self) -> dict[str, str]:
        return dict(self._record["old" if self._record["back"] else "new"])

    def _screen(self, *lines: str) -> Screen:
        record = self._record
        versions = [record[key]["version"] for key in (("new", "old") if record["back"] else ("old", "new"))]
        data = {"group": self._database.group, "from": versions[0], "to": versions[1], "phase": record.phase}
        return Screen(text=printable("\n".join(lines)), data=data | {"kept": record["keep_as"]})

    def _only_candidate(self, node: str) -> Change:
        return api.resource.force_leader(self._database.primary, node)

    # --- the phases -----------------------------------------------------------------------------------------------

    def _convert(self) -> None:
        database, record = self._database, self._record
        procedure.stop(database)
        if database.term == record["term"]:
            try:
                run_when_free(database, record["node"], "upgrade.convert", **record["new"], template=record["template"])
            except CommandFailed as failed:
                if failed.report.code in ("upgrade-failed", "program-not-found"):
                    raise self._abandoned(failed.report.message) from failed
                raise
            database.refresh()
        if database.term != record["term"] or database.started_groups:
            raise self._abandoned(f"{database.group} was started or failed over during the upgrade")
        in_sync = [each["name"] for each in database.nodes if each["in_sync"]]
        record.update(self._only_candidate(record["node"]), phase="exchange", in_sync=in_sync)

    def _exchange(self) -> None:
        database, record, node = self._database, self._record, self._record["node"]
        procedure.stop(database)
        try:
            code = self._exchange_on(node, record["use"], is_primary=True)
        except CommandFailed as failed:
            if failed.report.code == "data-outdated":
                raise self._abandoned(failed.report.message) from failed
            raise
        procedure.set_property(database, "ProgramFolder", self._target["programs"])
        if code:  # Unlogged tables are emptied at every restart.
            procedure.set_property(database, "Discard", code)
        if not record["back"] and not database.node(node)["in_sync"]:
            raise failure(
                f"{node} has fallen out of sync. Bring {database.group} online, wait for it, and repeat this."
            )
        # A start by hand before the exchange would have recorded a position that these data lack.
        record.update(self._only_candidate(node), phase="start")

    def _exchange_on(self, node: str, use: str, *, is_primary: bool, system: int = 0) -> str:
        arguments = {
            "version": self._target["version"],
            "use": use,
            "keep_as": self._record["keep_as"],
            "system": system,
        }
        return str(run_when_free(self._database, node, "upgrade.exchange", **arguments, is_primary=is_primary))

    def _start(self) -> None:
        procedure.start_primary(self._database, self._record["node"])
        for group in self._record["readers"]:
            procedure.request_start(self._database, group, self._database.primary_node)
        self._record.update(phase="finish", analyzed=self._record["back"], backed_up=False)

    def _finish(self) -> None:
        """Restore redundancy, statistics and backups. A failure of one does not hold up the others."""
        database, record = self._database, self._record
        if not database.primary_node:
            raise failure(
                f"{database.group} has no primary. Bring it online and repeat the command, or use --rollback."
            )
        errors = []
        for step in (self._upgrade_stanza, self._rebuild_replicas, self._analyze, self._back_up):
            try:
                step()
            except (CommandFailed, CommandRefused) as failed:
                errors.append(f"{failed.report.message.rstrip('.')}.")
        if errors:
            state = f"{database.group} runs PostgreSQL {self._target['version']}, but some later steps have failed."
            raise failure(" ".join([state, *dict.fromkeys(errors), REPEAT]), "unfinished")
        procedure.await_replicas(database, record["in_sync"])
        for each in database.nodes:
            if each["name"] in record["made"]:
                database.job(each["name"], "upgrade.restore_origin")
        if replica := next(
            (each["name"] for each in database.nodes if each["role"] == "replica" and each["in_sync"]), ""
        ):
            for group in record["readers"]:
                procedure.request_start(database, group, replica)
        self._note_remaining_work()
        record.update(phase="done")

    def _rebuild_replicas(self) -> None:
        database, record = self._database, self._record
        system = run_when_free(database, database.primary_node, "upgrade.inspect_data")["system"]
        database.refresh()
        for node in [each["name"] for each in database.nodes if each["up"] and each["role"] != "primary"]:
            if node in record.values.get("rebuilt", ()):
                continue
            instance = procedure.instance_on(database, node)
            procedure.stop(database, instance)
            # pg_upgrade has written WAL to the old data on its node, which a primary elsewhere lacks.
            usable = record["back"] and node != record["converted_on"]
            self._exchange_on(node, record["use"] if usable else "", is_primary=False, system=system)
            procedure.request_start(database, instance)
            record.update(rebuilt=[*record.values.get("rebuilt", ()), node])
        if down := [each["name"] for each in database.nodes if not each["up"]]:
            raise failure(f"{', '.join(down)} is down. Start or evict it")
        procedure.request_start(database, database.replica_group)

    def _analyze(self) -> None:
        if not self._record["analyzed"]:
            self._database.job(self._database.primary_node, "upgrade.analyze")
            self._record.update(analyzed=True)

    def _upgrade_stanza(self) -> None:
        if self._database.properties().get("BackupStanza") and not self._record["backed_up"]:
            run_when_free(self._database, self._database.primary_node, "backup.upgrade_stanza")

    def _back_up(self) -> None:
        if self._database.properties().get("BackupStanza") and not self._record["backed_up"]:
            run_when_free(self._database, self._database.primary_node, "backup.take", kind="full")
            self._record.update(backed_up=True)

    def _note_remaining_work(self) -> None:
        database, record, note = self._database, self._record, self._session.note
        present = database.job(database.primary_node, "upgrade.inspect_slots")
        if lost := [name for name in record["slots"] if name not in present]:
            note(f"The replication slots {', '.join(lost)} no longer exist. Create them again.")
        if not record["back"] and any(each["name"] == record["node"] for each in database.nodes):
            for script in database.job(record["node"], "upgrade.inspect_scripts"):
                note(f"pg_upgrade has written {script} on {record['node']}. Review it, and run it on the primary.")

    # --- going back -----------------------------------------------------------------------------------------------

    def _abandon(self) -> None:
        """Start the old version again, before any data have been exchanged."""
        database, record, node = self._database, self._record, self._record["node"]
        if self._is_up(node):
            run_when_free(database, node, "upgrade.clean")
        else:
            self._session.note(f"{node} is down and keeps a partial copy. Remove it later: {self._command} --rollback")
        procedure.request_start(database, database.replica_group)
        able = [each["name"] for each in database.nodes if each["up"] and each["in_sync"]]
        if not able:
            raise failure(f"No node that has all commits is up. Start {node}, and repeat the command.")
        procedure.start_primary(database, node if node in able else able[0])
        for group in record["readers"]:
            procedure.request_start(database, group)
        record.update(phase="done", back=True, keep_as="")

    def _abandoned(self, reason: str) -> CommandFailed:
        try:
            self._abandon()
        except (CommandFailed, CommandRefused) as failed:
            return failure(f"{reason}. The old version did not start again: {failed.report.message}", "upgrade-failed")
        return failure(f"{reason}. {self._running_again}", "upgrade-failed")

    @property
    def _running_again(self) -> str:
        return (
            f"The upgrade was abandoned, and {self._database.group} runs PostgreSQL {self._record['old']['version']}."
        )

    def roll_back(self, chosen: str | None) -> Screen:
        """Begin or continue the return to the old version."""
        database, record, session = self._database, self._record, self._session
        if not record.phase:
            raise failure(f"{database.group} has not been upgraded, so there is nothing to roll back.")
        node = database.node(chosen)["name"] if chosen else record["node"]
        if record["back"] and record.phase == "done":
            if not session.whatif:
                run_when_free(database, record["converted_on"], "upgrade.clean")
            return self._screen(f"The last upgrade of {database.group} has already been rolled back.")
        if record["back"] and (node == record["node"] or record.phase != "exchange"):
            return self._screen("The interrupted rollback would continue.") if session.whatif else self._continue()
        if record.phase == "convert" or self._is_unexchanged():
            if session.whatif:
                return self._screen("The upgrade would be abandoned. No commit would be lost.")
            self._abandon()
            return self._screen(self._running_again)
        label = record["use" if record["back"] else "keep_as"]
        if report := self._check_rollback(node, label):
            return report
        procedure.stop(database)
        plan = {"node": node, "use": label, "keep_as": _label("rollback"), "rebuilt": []}
        record.update(self._only_candidate(node), phase="exchange", back=True, **plan)
        return self._continue()

    def _is_unexchanged(self) -> bool:
        record = self._record
        if record.phase != "exchange" or record["back"] or not self._is_up(record["node"]):
            return False
        return bool(
            run_when_free(self._database, record["node"], "upgrade.inspect_data")["version"] == record["old"]["version"]
        )

    def _is_up(self, node: str) -> bool:
        return any(each["name"] == node and each["up"] for each in self._database.nodes)

    def _check_rollback(self, node: str, label: str) -> Screen | None:
        database, record, findings = self._database, self._record, Findings()
        if not self._is_up(node):
            findings.add(node, {"problems": ["the node is down. Start it, or name another one with --node"]})
        if node not in record["in_sync"]:
            findings.add(
                node, {"risks": ["its replica was out of sync before the upgrade, and may lack earlier commits"]}
            )
        arguments = {**record["old"], "label": label}
        for name in (each["name"] for each in database.nodes if each["up"]):
            findings.ask(
                name, lambda on: database.job(on, "upgrade.check_rollback", **arguments, is_primary=on == node)
            )
        old, new = record["old"]["version"], record["new"]["version"]
        loss = (
            f"a rollback loses all commits since {record['since']}. They remain only in the kept data of version {new}"
        )
        findings.add(database.group, {"risks": [loss]})
        plan = f"{database.group} would stop, and return to PostgreSQL {old} with the data {label} on {node}."
        return findings.verdict(self._session, [plan], {"group": database.group, "from": new, "to": old})


def _label(operation: str) -> str:
    return time.strftime(f"before-{operation}-%Y%m%d-%H%M%S", time.gmtime())
