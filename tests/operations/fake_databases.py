"""PostgreSQL on the nodes of a fake cluster: data sets, the jobs that work on them, promotion and replication.

A replica that runs beside a primary gets the primary's data, so whatever was not kept before is lost. A job runs again
whenever it is started again, as it would after a reboot.
"""

import collections
import json
from dataclasses import dataclass, field, replace

from clussvc.model.states import ResourceState
from clussvc.plugin.replica_admin.operations.replica_set import set_private
from clussvc.resources.types.postgresql import requests as postgresql_requests
from clussvc.resources.types.postgresql.commands.creation import creation_changes
from tests.operations.harness import Scenario, cancel, lose_coordinator, prepared_access

NODES = ("NODE1", "NODE2", "NODE3")


class JobFailed(Exception):
    """The code and the message of a job's error."""


@dataclass(frozen=True)
class Data:
    content: str
    version: str = "15"
    is_promoted: bool = True


@dataclass
class Disk:
    """The directory of one database on one node."""

    data: Data | None = None
    sets: dict = field(default_factory=dict)
    records: dict = field(default_factory=dict)
    journal: dict = field(default_factory=dict)

    def exchange(self, use, keep_as):
        assert keep_as not in self.sets
        if self.data:
            self.sets[keep_as] = self.data
        self.data = self.sets.pop(use) if use else None


def _create(access, cluster, *more):
    cluster("group", "SQL", "/create", "/node:NODE1", "/template:postgresql-ha", "address=192.0.2.50/24", *more)
    cluster("res", "SQL Replica", "/priv", "BackupStanza=SQL", "BackupOptions=repo1-path=/srv")
    cluster("group", "SQL", "/online")


def create_with_reader(access, cluster):
    _create(access, cluster, "read=192.0.2.51/24")
    cluster("group", "SQL Read", "/online")


def new_groups(name):
    return creation_changes(name, address="192.0.2.60/24", port="5433")


class DatabaseScenario(Scenario):
    """The database SQL with the content "old". Another one appears when its groups are created."""

    faults = (lose_coordinator, cancel)
    """These scenarios are long, and the others show that a deposed coordinator changes nothing."""

    def __init__(self, prepare=_create):
        super().__init__(prepared_access(prepare))
        self.disks = collections.defaultdict(lambda: {node: Disk() for node in NODES})
        self.jobs, self.failing, self.terms, self.is_quiet = [], {}, {}, False
        self.outside = Data("existing")
        for disk in self.disks["SQL"].values():
            disk.data = Data("old")
        inquire, settle = self.access.inquire, self.access.settle
        self.access.inquire = lambda asked, nodes=(): (
            {nodes[0]: self._answer(asked, nodes[0])} if asked.get("package") == "postgresql" else inquire(asked, nodes)
        )
        self.access.settle = lambda: (settle(), self._replicate())
        self._replicate()

    def only_reads(self, query):
        return query.method != "start_job" or query.args[3].partition(".")[2].startswith(("check", "inspect"))

    def run(self, start):
        """Run an operation without faults, and return its row."""
        return self.finish(self.send(start)["number"])

    def set(self, **values):
        self.send(set_private("SQL Replica", values))

    def value(self, name, group="SQL"):
        return self.access.config().resource_named(f"{group} Replica").private.get(name)

    def parts(self, group="SQL"):
        return self.send(postgresql_requests.describe(group))

    def primary(self, group="SQL"):
        return next((node["name"] for node in self.parts(group)["nodes"] if node["role"] == "primary"), None)

    def assert_serves(self, content, version="15", group="SQL"):
        """The database is online with this content on all nodes, and status reports nothing unfinished."""
        assert self.primary(group)
        assert all(node["role"] and node["in_sync"] for node in self.parts(group)["nodes"])
        assert {disk.data for disk in self.disks[group].values()} == {Data(content, version)}
        assert not any(disk.journal for disk in self.disks[group].values())
        for name in ("State.Restore", "State.Upgrade", "State.Adoption"):
            assert json.loads(self.value(name, group) or '{"phase": "done"}')["phase"] == "done"

    def kept(self, group="SQL"):
        """Return the contents of the kept sets of each node."""
        return [sorted(data.content for data in disk.sets.values()) for disk in self.disks[group].values()]

    def _replicate(self):
        for group, disks in self.disks.items():
            resource = self.access.config().resource_named(f"{group} Primary")
            if not resource or resource.state is not ResourceState.ONLINE:
                self.terms[group] = None
                continue
            nodes = self.parts(group)["nodes"]
            primary = next((node["name"] for node in nodes if node["role"] == "primary"), None)
            running = [node["name"] for node in nodes if node["role"]]
            if primary and self.terms.get(group) != (primary, running):
                in_sync = [node["name"] for node in nodes if node["in_sync"]]
                assert primary in (in_sync or NODES) and disks[primary].data, f"{primary} cannot be promoted"
                data = replace(disks[primary].data, is_promoted=True)
                for node in running:
                    assert (disks[node].data or data).version == data.version, f"{node} has another version"
                    disks[node].data = data
                self.access.report_in_sync(f"{group} Primary", *running)
            self.terms[group] = (primary, running)

    def _answer(self, asked, node):
        if not self.access.config().node_named(node).up:
            return {"silent": "it is unreachable"}
        if "start" not in asked:
            return {"state": {"error": "the job was interrupted", "code": "job-interrupted"}}
        start = asked["start"]
        name, group = start["job"], str(start["values"].get("Folder")).rpartition("/")[2]
        self.jobs.append((name, node, asked["id"]))
        try:
            self.failing.get(name, lambda: None)()
            job = getattr(Jobs(self, group, node), name.replace(".", "_"), lambda **_: {})
            return {"state": {"result": json.loads(json.dumps(job(**start["arguments"])))}}
        except JobFailed as failed:
            return {"state": {"code": failed.args[0], "error": failed.args[1]}}


class Jobs:
    """The jobs of one database on one node. Those that are not defined here succeed and do nothing."""

    def __init__(self, world, group, node):
        self.world, self.group, self.node = world, group, node
        self.disk = world.disks[group][node]

    def require_stopped(self):
        role = next(node["role"] for node in self.world.parts(self.group)["nodes"] if node["name"] == self.node)
        assert not role, f"a server is running on {self.node}"

    def restore_inspect(self, sizes=False):
        disk, journal = self.disk, self.disk.journal
        phase = "begun" if "inode" not in journal else "promoted" if disk.data.is_promoted else "installed"
        sets = {
            label: {"version": data.version, "record": disk.records.get(label, {})} for label, data in disk.sets.items()
        }
        identity = {"version": disk.data.version if disk.data else "", "system": "1", "timeline": 1, "obstacle": ""}
        return {**identity, "sets": sets, "journal": journal and {**journal, "phase": phase}}

    def restore_check_target(self, **_):
        return {"backup": "first", "timeline": 1, "version": "15", "system": "1"}

    def restore_stage(self, **_):
        self.disk.sets["restore"] = Data("restored")
        return {"backup": "first", "timeline": 1, "lsn": "0/1", "last_commit": ""}

    def restore_begin(self, journal):
        self.disk.journal = journal

    def restore_install(self, journal):
        if journal["use"] not in self.disk.sets:
            raise JobFailed("no-data", "the set was changed by another command")
        self._exchange(journal["use"], journal)
        self.disk.data, self.disk.journal = replace(self.disk.data, is_promoted=False), {**journal, "inode": 1}

    def restore_set_aside(self, journal):
        self.disk.journal = {}
        if journal["keep_as"] not in self.disk.sets:
            self._exchange(journal["use"] if journal["use"] in self.disk.records else "", journal)

    def _exchange(self, use, journal):
        self.require_stopped()
        in_sync, is_primary = self.node in journal["in_sync"], self.node == journal["owner"]
        self.disk.records[journal["keep_as"]] = {"usable": True, "in_sync": in_sync, "primary": is_primary}
        self.disk.exchange(use, journal["keep_as"])

    def restore_finish(self):
        self.disk.journal = {}

    def restore_discard(self, label):
        self.disk.sets.pop(label, None)

    def replica_inspect(self):
        is_restored = bool(self.disk.data) and not self.disk.data.is_promoted
        return {"data": "/data", "code": "" if is_restored else "12345678", "obstacle": "", "is_restored": is_restored}

    def backup_check_setup(self, changes):
        return {"archive_mode": "off", "archive_command": "", "system": "1", "has_wal": False, "now_s": 1}

    def backup_take(self, **_):
        assert self.node == self.world.primary()
        return {"label": "first", "type": "full", "stop_s": 2}

    def upgrade_inspect_versions(self, programs):
        return {"node": self.node, "running": "15.1", "installed": "15.2", "outdated": True}

    def upgrade_inspect_primary(self):
        return {"version": self.disk.data.version, "catalog": {"template": []}, "slots": {}}

    def upgrade_inspect_data(self):
        return {"version": self.disk.data.version if self.disk.data else "", "made": True, "system": 1}

    def upgrade_convert(self, version, **_):
        self.require_stopped()
        self.disk.sets["upgrade"] = replace(self.disk.data, version=version)

    def upgrade_clean(self):
        self.disk.sets.pop("upgrade", None)

    def upgrade_exchange(self, version, use, keep_as, is_primary, system):
        self.require_stopped()
        if not self.disk.data or self.disk.data.version != version:
            assert use in self.disk.sets or not is_primary
            if self.disk.data or use in self.disk.sets:
                self.disk.exchange(use if use in self.disk.sets else "", keep_as)
        return ""

    def adoption_inspect(self, data):
        return "15" if self.node == "NODE2" and self.world.outside else ""

    def adoption_check_source(self, group, data, **_):
        values = {"Folder": f"/mnt/{group}", "Port": 5440, "User": "postgres", "WalFolder": ""}
        return {"data": data, "config": f"{data}/postgresql.conf", "version": "15", "locations": [], "values": values}

    def adoption_move_in(self, **_):
        self.disk.data, self.world.outside = self.disk.data or self.world.outside, None
        return ""

    def adoption_move_out(self, **_):
        self.require_stopped()
        self.world.outside, self.disk.data = self.world.outside or self.disk.data, None

    def standby_check_source(self, given):
        return []

    def standby_inspect(self, wait_s=0):
        """NODE2 has the most WAL. The source shuts down while a job waits for that."""
        self.world.is_quiet |= bool(wait_s)
        is_running = not self.world.is_quiet
        source = {"streaming": is_running, "source_running": is_running, "source_unreachable": False, "silent_s": 1}
        wal = {"position": [1, 2 if self.node == "NODE2" else 1], "end": "0/2", "last_commit": ""}
        return {"node": self.node, **source, **wal, "complete": not is_running}
