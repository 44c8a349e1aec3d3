"""The takeover of a running service."""

from clussvc import api
from clussvc.model.resources.probes import Activity
from clussvc.system import codec
from tests.operations.harness import Scenario, prepared_access


def _create_group(access, cluster):
    cluster("group", "WEB", "/create", "/node:NODE1")
    cluster("res", "Site", "/create", "/group:WEB", "/type:Generic Service", "/priv", "ServiceName=nginx")
    cluster("maintenance", "on")


class RunningService(Scenario):
    """The owner takes its time: the start happens only once the operation has looked at its progress twice."""

    def __init__(self):
        super().__init__(prepared_access(_create_group))
        running = codec.to_plain(Activity(text="it runs", replaceable=True))
        self.access.replies["NODE1"] = {"active": {self.site().id: running}}
        self.before, self.adopts_at_start, self.waits = self.site().private, [], 0
        self.access.hold = True
        self.access.wait_for_index = self.let_the_owner_work

    def site(self):
        return self.access.config().resource_named("Site")

    def let_the_owner_work(self, index, timeout_ms):
        self.waits += 1
        if self.waits == 2:
            self.adopts_at_start.append(self.site().private.get("AdoptRunning"))
            self.access.settle()
        return False

    def start(self):
        return api.configuration.adopt()

    def check(self, row):
        assert self.site().private == self.before
        if self.site().persistent_state:
            assert (self.adopts_at_start, self.send(api.group.status("WEB"))[0]["node"]) == ([1], "NODE1")
        else:
            assert (row["status"], self.adopts_at_start) == ("cancelled", [])
