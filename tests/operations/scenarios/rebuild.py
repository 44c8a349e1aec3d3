"""A replica of a database is rebuilt through the general operation."""

from clussvc.api.engine.jobs import only_reads
from clussvc.plugin.replica_admin import requests
from tests.operations.fake_databases import DatabaseScenario


class Rebuild(DatabaseScenario):
    def __init__(self):
        super().__init__()
        inquire = self.access.inquire
        self.access.inquire = lambda asked, nodes=(): (
            {nodes[0]: {"state": self.run_job(asked["start"]) if "start" in asked else {"result": None}}}
            if asked["topic"] == "job"
            else inquire(asked, nodes)
        )

    def run_job(self, start):
        disk, label = self.disks["SQL"][start["node"]], start["arguments"].get("label")
        if start["job"] == "set_aside":
            (replica,) = (node for node in self.parts()["nodes"] if node["name"] == start["node"])
            assert not replica["role"] and not replica["in_sync"]
            if label not in disk.sets:
                disk.exchange("", label)
        return {"result": "/data"}

    def only_reads(self, query):
        return query.method != "start_job" or only_reads(query.args[3])

    def start(self):
        return requests.rebuild("SQL", "node3")

    def check(self, row):
        self.assert_serves("old")
        assert self.kept() == [[], [], ["old"]] or row["status"] != "succeeded"
