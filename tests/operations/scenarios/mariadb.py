"""The adoption of a MariaDB server, and its rollback."""

from clussvc import api
from clussvc.model.states import ResourceState
from clussvc.plugin.commands import templates
from clussvc.resources.manifests import PACKAGES
from clussvc.resources.types.mariadb import requests
from tests.operations.harness import Scenario, cancel, lose_coordinator

SOURCE = {
    "problems": [],
    "warnings": [],
    "values": {"Settings": ["max_connections=7"]},
    "running": False,
    "size": 1,
    "target": "/var/lib/mariadb/DB/data",
}


def adoption():
    changes = (
        templates.Templates(PACKAGES)
        .find("mariadb-ha")
        .resources_for("DB", {"address": "192.0.2.50/24", "read": "192.0.2.51/24"})
    )
    return requests.adopt("DB", "NODE2", "/var/lib/mysql", [api.group.create("DB"), *changes])


class _MariaDB(Scenario):
    faults = (lose_coordinator, cancel)

    def __init__(self):
        super().__init__()
        self.is_moved = False
        inquire = self.access.inquire
        self.access.inquire = lambda asked, nodes=(): (
            {nodes[0]: {"state": {"result": self._run_job(asked["start"]) if "start" in asked else None}}}
            if asked["topic"] == "job"
            else inquire(asked, nodes)
        )

    def only_reads(self, query):
        return query.method != "start_job" or query.args[3].startswith("check")

    def _run_job(self, start):
        if start["job"] in ("move_in", "move_out"):
            assert "NODE2" == start["node"]
            self.is_moved, was_moved = start["job"] == "move_in", self.is_moved
            assert self.is_moved == was_moved or not self._is_online("DB Replica#2", "DB Primary")
        return {"check_source": SOURCE, "check_origin": "/var/lib/mysql"}.get(start["job"], [])

    def _is_online(self, *names):
        resources = filter(None, map(self.access.config().resource_named, names))
        return any(resource.state is ResourceState.ONLINE for resource in resources)

    def assert_adopted(self, is_adopted):
        config = self.access.config()
        assert is_adopted == self.is_moved == self._is_online("DB Primary")
        assert is_adopted == bool(config.group_named("DB")) == bool(config.group_named("DB Replicas"))
        assert is_adopted == bool(config.group_named("DB Read"))


class MariaDBAdoption(_MariaDB):
    def start(self):
        return adoption()

    def check(self, row):
        self.assert_adopted(row["status"] == "succeeded")


class RollbackOfMariaDBAdoption(_MariaDB):
    def __init__(self):
        super().__init__()
        self.finish(self.send(adoption())["number"])

    def start(self):
        return requests.roll_back_adoption("DB")

    def check(self, row):
        self.assert_adopted(row["status"] != "succeeded")
