"""Operations on PostgreSQL databases. No data are lost, and the database ends online with the old or the new ones."""

from clussvc.resources.types.postgresql import requests as postgresql_requests
from tests.operations.fake_databases import Data, DatabaseScenario, new_groups


class Restore(DatabaseScenario):
    def start(self):
        return postgresql_requests.restore("sql", latest=True, node="node2")

    def check(self, row):
        has_succeeded = row["status"] == "succeeded"
        self.assert_serves("restored" if has_succeeded else "old")
        assert self.kept() == [["old"] if has_succeeded else []] * 3
        assert self.primary() == ("NODE2" if has_succeeded else "NODE1")


class UndoOfRestore(DatabaseScenario):
    def __init__(self):
        super().__init__()
        self.run(postgresql_requests.restore("SQL", name="point"))

    def start(self):
        return postgresql_requests.undo_restore("SQL")

    def check(self, row):
        served, kept = ("old", "restored") if row["status"] == "succeeded" else ("restored", "old")
        self.assert_serves(served)
        assert self.kept() == [[kept]] * 3


class RestoreIntoNewGroup(DatabaseScenario):
    def start(self):
        return postgresql_requests.restore("SQL", name="point", into="COPY", creation=new_groups("COPY"))

    def check(self, row):
        self.assert_serves("old")
        assert self.kept() == self.kept("COPY") == [[]] * 3
        if row["status"] == "succeeded":
            self.assert_serves("restored", group="COPY")


def _create_with_reader(access, cluster):
    addresses = "address=192.0.2.50/24", "read=192.0.2.51/24"
    cluster("group", "SQL", "/create", "/node:NODE1", "/template:postgresql-ha", *addresses)
    cluster("group", "SQL", "/online")
    access.report_in_sync("SQL Primary", "NODE1", "NODE2", "NODE3")
    cluster("group", "SQL Read", "/online:NODE3")


class Reinit(DatabaseScenario):
    def __init__(self):
        super().__init__(_create_with_reader)

    def start(self):
        return postgresql_requests.reinit("SQL", "node3")

    def check(self, row):
        self.assert_serves("old")
        assert self.value("Discard") or "discard_data" in row["steps"][row["steps_done"] :]
        assert not self.value("Discard") or "stop_replica" in row["steps"][: row["steps_done"]]


class BackupSetup(DatabaseScenario):
    def start(self):
        return postgresql_requests.setup_backups("SQL", stanza="new", secrets=["repo1-cipher-pass=correct-horse"])

    def check(self, row):
        self.assert_serves("old")
        has_succeeded = row["status"] == "succeeded"
        assert (self.value("BackupStanza"), self.primary()) == (("new", "NODE2") if has_succeeded else ("SQL", "NODE1"))
        assert "correct-horse" not in f"{row} {self.access.history(after=0, limit=10**6)} {self.access.audited}"


class MinorUpdate(DatabaseScenario):
    def start(self):
        return postgresql_requests.update("SQL", "/opt/new")

    def check(self, row):
        self.assert_serves("old")
        if row["status"] == "succeeded":
            assert (self.value("ProgramFolder"), row["result"]["restarts"]) == ("/opt/new", ["NODE2", "NODE3", "NODE1"])
            assert self.primary() != "NODE1"


class MajorUpgrade(DatabaseScenario):
    def start(self):
        return postgresql_requests.upgrade("SQL", 18, "/opt/new")

    def check(self, row):
        has_succeeded = row["status"] == "succeeded"
        self.assert_serves("old", "18" if has_succeeded else "15")
        assert self.value("ProgramFolder") == ("/opt/new" if has_succeeded else None)
        for disk in self.disks["SQL"].values():
            assert [*disk.sets.values()] == ([Data("old", "15")] if has_succeeded else [])


class RollbackOfUpgrade(DatabaseScenario):
    def __init__(self):
        super().__init__()
        self.run(postgresql_requests.upgrade("SQL", 18))
        for disk in self.disks["SQL"].values():
            disk.data = Data("later", "18")

    def start(self):
        return postgresql_requests.roll_back_upgrade("SQL")

    def check(self, row):
        served, version, kept = ("old", "15", "later") if row["status"] == "succeeded" else ("later", "18", "old")
        self.assert_serves(served, version)
        assert self.kept() == [[kept]] * 3


def adoption():
    return postgresql_requests.adopt("NEW", "/mnt/main", "192.0.2.60/24", new_groups("NEW"))


class Adoption(DatabaseScenario):
    def start(self):
        return adoption()

    def check(self, row):
        if row["status"] == "succeeded":
            self.assert_serves("existing", group="NEW")
            assert (self.primary("NEW"), self.value("Port", "NEW")) == ("NODE2", 5440)
        else:
            assert self.outside == Data("existing") and not self.access.config().group_named("NEW")


class RollbackOfAdoption(DatabaseScenario):
    def __init__(self):
        super().__init__()
        self.run(adoption())

    def start(self):
        return postgresql_requests.roll_back_adoption("NEW")

    def check(self, row):
        if row["status"] == "succeeded":
            assert self.outside == Data("existing") and not self.parts("NEW")["started_groups"]
        else:
            self.assert_serves("existing", group="NEW")


def following():
    return postgresql_requests.follow("DR", new_groups("DR"), source="host=far user=copies", password="correct-horse")


class Follow(DatabaseScenario):
    is_irreversible = True

    def start(self):
        return following()

    def check(self, row):
        assert self.parts("DR")["started_groups"] == ["DR Replicas", "DR"]
        assert (self.value("Standby", "DR"), self.value("SourcePassword", "DR")) == (1, "correct-horse")
        assert "correct-horse" not in f"{row} {self.access.history(after=0, limit=10**6)} {self.access.audited}"
        assert "host=far" not in str(row)
        assert self.value("Source", "DR") == "host=far user=copies sslmode=require"


class Promotion(DatabaseScenario):
    def __init__(self):
        super().__init__()
        self.run(following())
        self.is_quiet = True
        for node, disk in self.disks["DR"].items():
            disk.data = Data("newest" if node == "NODE2" else "behind")

    def start(self):
        return postgresql_requests.promote("DR", force=True)

    def check(self, row):
        if row["status"] == "succeeded":
            self.assert_serves("newest", group="DR")
        else:
            assert self.value("Standby", "DR") and "DR" in self.parts("DR")["started_groups"]
