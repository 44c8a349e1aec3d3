"""Deletions that wait for instances."""

from clussvc import api
from clussvc.admin.document import document_of
from tests.cli.fake_access import FIRST_TYPES, FakeAccess
from tests.operations.harness import Scenario, prepared_access
from tests.operations.scenarios.configuration import PARALLEL_GROUP


class ParallelGroup(Scenario):
    is_irreversible = True

    def __init__(self):
        super().__init__(FakeAccess(types=FIRST_TYPES))
        self.send(api.cluster.change_many(PARALLEL_GROUP))

    def start(self):
        return api.group.delete_with_resources("web")

    def check(self, row):
        assert [group.name for group in self.access.config().groups.values()] == ["Cluster Group"]


def create_farm(access, cluster):
    cluster("group", "FARM", "/create", "/prop", "GroupType=parallel", "MaxInstances=2")
    values = ("ClusterIPAddress=10.0.0.200", "ClusterNetworkMask=255.255.255.0")
    values += ("HostParameters=NODE1 priority=1,NODE2 priority=2",)
    cluster("res", "FARM", "/create", "/group:FARM", "/type:Network Load Balancing", "/priv", *values)
    cluster("group", "FARM", "/online")


class Farm(Scenario):
    def __init__(self):
        super().__init__(prepared_access(create_farm))
        self.before = document_of(self.access.config())

    def start(self):
        return api.nlb.stop_and_delete("FARM")

    def check(self, row):
        if row["status"] == "succeeded":
            assert self.access.config().group_named("FARM") is None
        else:
            assert document_of(self.access.config()) == self.before
            assert self.send(api.group.status("FARM"))[0]["state"] == "Online"
