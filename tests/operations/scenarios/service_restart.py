"""The in-place restart of a node."""

from dataclasses import replace

from clussvc import api
from clussvc.api.support.arguments import assigned
from tests.operations.harness import Scenario


class FixedProfile(Scenario):
    def __init__(self, profile="lan"):
        super().__init__()
        self.send(api.cluster.set_properties([assigned("TimingProfile", profile)], []))
        self.before = self.timing()
        self.leases_ms, restart = [], self.access._restart

        def observed(name, process):
            if process == f"process-{self.access.restarts[name]}":
                self.leases_ms.append(self.access.config().timing.lease_ms)
            return restart(name, process)

        self.access._restart = observed

    def timing(self):
        return self.access.config().timing.setting, self.access.config().minimum_lease_ms

    def start(self):
        return api.node.restart_service("node2")

    def check(self, row):
        assert self.timing() == self.before
        assert self.leases_ms in ([[6_000]] if row["status"] == "succeeded" else [[], [6_000]])


class LongLeasesRunOut(FixedProfile):
    """The nodes confirm the short lease only some time after it is stored."""

    def __init__(self):
        super().__init__()
        self.polls_left, view = 5, self.access.view

        def slow_view():
            live = view()
            if self.leases_ms and self.timing() == self.before and self.polls_left:
                self.polls_left -= 1
                peers = {node: replace(peer, has_former_lease=True) for node, peer in live.peers.items()}
                return replace(live, peers=peers)
            return live

        self.access.view = slow_view

    def check(self, row):
        super().check(row)
        assert row["status"] != "succeeded" or not self.polls_left


class AutomaticProfile(FixedProfile):
    def __init__(self):
        super().__init__("auto")

    def check(self, row):
        assert self.timing() == self.before
        assert self.access.restarts["NODE2"] in ((1,) if row["status"] == "succeeded" else (0, 1))
