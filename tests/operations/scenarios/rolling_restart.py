"""Restarts of groups and resources."""

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.model.resources.data.data_risks import MOVE_LOSES_DATA
from clussvc.state.updates import Batch, RestartResources, SetResourceWarning
from tests.cli.fake_access import FIRST_TYPES, FakeAccess
from tests.operations.harness import Scenario, prepared_access
from tests.operations.scenarios.deletion import create_farm


class ParallelGroup(Scenario):
    properties = (assigned("GroupType", "parallel"), assigned("MaxInstances", 2))
    group, instances = "WEB", 2

    def __init__(self):
        super().__init__(FakeAccess(types=FIRST_TYPES))
        self.send(api.group.create("WEB"))
        if self.properties:
            self.send(api.group.set_properties("WEB", [*self.properties], []))
        self.send(api.resource.create("App", "Generic Application", "WEB"))
        self.send(api.resource.set_private("App", [assigned("CommandLine", "/bin/true")], []))
        self.send(api.group.online("WEB"))

    def only_reads(self, query):
        return query.method in ("restart_steps", "restart_steps_of")

    def start(self):
        return api.group.rolling_restart("web")

    def check(self, row):
        """No instance restarts twice, and none is left offline."""
        accepted = [update for update, request in self.access.executed if not self.access.config().recent.get(request)]
        parts = [part for update in accepted if isinstance(update, Batch) for part in update.updates]
        restarts = [repr(part) for part in parts if isinstance(part, RestartResources)]
        assert len(restarts) == len(set(restarts))
        assert len(restarts) == self.instances or row["status"] == "cancelled"
        assert self.send(api.group.status(self.group))[0]["state"] == "Online"


class FailoverResource(ParallelGroup):
    properties = ()
    instances = 1

    def start(self):
        return api.resource.rolling_restart("app")


class Replicas(ParallelGroup):
    """The primary has to move before its replica restarts."""

    group, instances = "SQL Replicas", 3

    def __init__(self):
        Scenario.__init__(self, prepared_access(_create_database))

    def start(self):
        return api.group.rolling_restart("SQL Replicas")

    def check(self, row):
        super().check(row)
        assert self.send(api.group.status("SQL"))[0]["node"] != "NODE1" or row["status"] == "cancelled"


class StayingPrimary(Replicas):
    """A move of the primary would lose data, so it stops while its replica restarts."""

    def __init__(self):
        super().__init__()
        config = self.access.config()
        primary = config.resource_named("SQL Primary")
        node, key = config.groups[primary.group].owned, f"{MOVE_LOSES_DATA}:tables"
        self.access.execute(SetResourceWarning(resource=primary.id, node=node, key=key, text="it has local rows"))

    def check(self, row):
        ParallelGroup.check(self, row)
        (group,) = self.send(api.group.status("SQL"))
        assert ("NODE1", "Online") == (group["node"], group["state"])


def _create_database(access, cluster):
    cluster("group", "SQL", "/create", "/node:NODE1", "/template:postgresql-ha", "address=192.0.2.50/24")
    cluster("group", "SQL", "/online")
    access.report_in_sync("SQL Primary", "NODE1", "NODE2", "NODE3")


class JointFarm(ParallelGroup):
    """The hosts must agree on a changed setting, so they restart in one change."""

    group = "FARM"

    def __init__(self):
        Scenario.__init__(self, prepared_access(create_farm))
        self.send(api.resource.set_private("FARM", [assigned("OperationMode", "igmp")], []))
        config, text = self.access.config(), RestartPending(properties=("OperationMode",))
        for host in (resource for resource in config.resources.values() if resource.instance_of is not None):
            node = config.groups[host.group].owned
            self.access.execute(SetResourceWarning(resource=host.id, node=node, key=RESTART_PENDING_KEY, text=text))

    def start(self):
        return api.resource.rolling_restart("FARM")

    def check(self, row):
        super().check(row)
        assert row["steps"] == ["restart_together"]
