"""A restore test for which the first standby has no space."""

from clussvc.api.engine.jobs import only_reads
from clussvc.model.resources.data.restore_tests import RECORD, Record
from clussvc.plugin.replica_admin import requests
from tests.operations.fake_databases import DatabaseScenario

PASSED = {"outcome": "passed", "backup": "full-1", "reached_s": 86_400, "duration_ms": 2_000}
NO_SPACE = {"outcome": "skipped", "reason": "no space"}


class RestoreTest(DatabaseScenario):
    def __init__(self):
        super().__init__()
        self.outcomes = {"NODE2": NO_SPACE, "NODE3": PASSED}
        self.started = []
        inquire = self.access.inquire
        self.access.inquire = lambda asked, nodes=(): (
            {nodes[0]: {"state": self.run_job(asked["start"]) if "start" in asked else {"result": None}}}
            if asked["topic"] == "job"
            else inquire(asked, nodes)
        )

    def run_job(self, start):
        self.started.append((start["job"], start["node"]))
        if start["job"] != "test_restore":
            return {"result": start["node"]}
        assert start["arguments"] == {"archived": self.primary()}
        assert start["node"] in self.record().unfinished
        return {"result": self.outcomes[start["node"]]}

    def record(self):
        return Record.of({RECORD: self.value(RECORD)})

    def only_reads(self, query):
        return query.method != "start_job" or only_reads(query.args[3])

    def start(self):
        return requests.test_restore("SQL")

    def check(self, row):
        self.assert_serves("old")
        record = self.record()
        assert not record.failed and not record.skipped
        if row["status"] == "succeeded":
            assert ("NODE3", {}) == (record.passed.node, record.unfinished)
