"""The setup of MariaDB's backups, a restore, and its undo."""

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.plugin.commands import templates
from clussvc.resources.manifests import PACKAGES
from clussvc.resources.types.mariadb import requests
from tests.operations.scenarios.mariadb import _MariaDB, adoption

RESULTS = {
    "backup.check_setup": {"is_used": False, "now_s": 1},
    "backup.take": {"label": "F", "type": "full", "stop_s": 1},
    "restore.inspect": {"has_data": True, "ranks": {"before-restore-1": 1}},
    "restore.check_target": {"backup": "F", "timeline": 1},
    "restore.stage": {"gtid": "0-1-1", "timeline": 1},
}


class _Running(_MariaDB):
    def __init__(self):
        super().__init__()
        self.is_staged = False
        self.installed = set()
        self.finish(self.send(adoption())["number"])

    def only_reads(self, query):
        return query.method != "start_job" or query.args[3].rpartition(".")[2].startswith(("check", "inspect"))

    def _run_job(self, start):
        name = start["job"]
        if name in ("restore.stage", "restore.discard_staged", "restore.install"):
            self.is_staged = name == "restore.stage"
        if name == "restore.install" and start["resource"] not in self.installed:
            assert not self._is_online(*(f"{start['resource']}#{number}" for number in (1, 2, 3)))
            self.installed.add(start["resource"])
        return RESULTS.get(name) or super()._run_job(start)


class MariaDBBackupSetup(_Running):
    def start(self):
        return requests.setup_backups("DB", "/srv/backups", unencrypted=True)

    def check(self, row):
        stanza = self.access.config().resource_named("DB Replica").private.get("BackupStanza")
        assert (row["status"] == "succeeded") == (stanza == "DB")


class MariaDBRestore(_Running):
    restored = "DB"

    def __init__(self):
        super().__init__()
        values = [assigned("BackupStanza", "DB"), assigned("BackupOptions", "repo1-path=/srv/backups")]
        self.send(api.resource.set_private("DB Replica", values, []))

    def start(self):
        return requests.restore("DB", latest=True)

    def check(self, row):
        assert self._is_online("DB Primary")
        assert not self.is_staged
        assert ({f"{self.restored} Replica"} if row["status"] == "succeeded" else set()) == self.installed


class MariaDBRestoreIntoCopy(MariaDBRestore):
    restored = "COPY"

    def start(self):
        changes = (
            templates.Templates(PACKAGES)
            .find("mariadb-ha")
            .resources_for("COPY", {"address": "192.0.2.60/24", "port": "3307"})
        )
        return requests.restore("DB", latest=True, into="COPY", creation=[api.group.create("COPY"), *changes])

    def check(self, row):
        super().check(row)
        assert (row["status"] == "succeeded") == bool(self.access.config().group_named("COPY"))


class UndoOfMariaDBRestore(MariaDBRestore):
    def start(self):
        return requests.undo_restore("DB")
