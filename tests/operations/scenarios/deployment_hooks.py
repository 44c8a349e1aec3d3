"""A deployment with hooks, on fake nodes whose commands end after one poll."""

from clussvc import api
from tests.operations.harness import Scenario, cancel, lose_coordinator
from tests.operations.scenarios.deployment import Releases


def hooked(line, more=None, **parameters):
    values = {"CommandLine": line, "PrepareCommand": "/fetch", "ReleaseCommand": "/migrate", **parameters}
    resources = {"App": {"Type": "Generic Application", "Parameters": values}, **(more or {})}
    return {"groups": {"WEB": {"MinHealthyTime": 0, "Resources": resources}}}


class Commands(Releases):
    """``outcomes`` has the final phases of the next commands, by purpose."""

    def __init__(self):
        self.outcomes = {"prepare": [], "release": []}
        self.ran = []
        """The purpose of each command, and the resources that were online at its start."""
        self.active = set()
        self.renewals = 0
        self._phases = {}
        super().__init__()

    def inquire(self, question, nodes=()):
        if question["topic"] != "command":
            return super().inquire(question, nodes)
        (node,) = nodes
        key = (node, question["id"])
        if question["start"] and key not in self._phases:
            purpose = question["start"]["purpose"]
            self._phases[key] = self.outcomes[purpose].pop(0) if self.outcomes[purpose] else "succeeded"
            online = {one.name for one in self.config().resources.values() if one.state.name == "ONLINE"}
            self.ran.append((purpose, online))
            self.active.add(key)
            return {node: {"phase": "running"}}
        if self._phases.get(key) == "unreachable":
            self.renewals += question["renew"]
            return {node: {"silent": "it is unreachable"}}
        self.active.discard(key)
        return {node: {"phase": self._phases.get(key, "lost"), "reason": "exited with status 3: no table"}}

    def count(self, purpose):
        return sum(ran == purpose for ran, _ in self.ran)


class Hooked(Scenario):
    faults = (lose_coordinator, cancel)

    def __init__(self):
        super().__init__(Commands())
        assert self.deploy(hooked("/v1"))["status"] == "succeeded"
        self.access.ran, self.access.starts = [], []

    def deploy(self, document):
        return self.finish(self.send(api.deployment.apply(document))["number"])

    def only_reads(self, query):
        return query.method != "start_hook"

    def start(self):
        return api.deployment.apply(hooked("/v2"))

    def check(self, row):
        succeeded = row["status"] == "succeeded"
        assert {*self.access.running().values()} == {"/v2" if succeeded else "/v1"}
        assert self.access.count("release") in ({1} if succeeded else {0, 1})
        assert self.access.count("prepare") <= 3
        assert not self.access.active
