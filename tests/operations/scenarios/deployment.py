"""Deployments, on a fake cluster in which a release decides whether its program runs."""

from dataclasses import replace

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.model.states import ResourceState
from clussvc.state.farm_state import farms
from clussvc.state.updates import ReportStates, ResourceFailure, SetResourceWarning
from tests.cli.fake_access import FakeAccess
from tests.operations.harness import Scenario, cancel, lose_coordinator

FARM = {
    "Type": "Network Load Balancing",
    "Parameters": {
        "ClusterIPAddress": "10.0.0.200",
        "ClusterNetworkMask": "255.255.255.0",
        "HostParameters": ["NODE1 priority=1", "NODE2 priority=2", "NODE3 priority=3"],
        "PortRules": ["All 80 TCP Multiple None"],
    },
}


def program(line, **more):
    return {"Type": "Generic Application", "Parameters": {"CommandLine": line}, **more}


def web(line="/v1", more=None, **properties):
    """Return a document with a parallel group behind a load balancer."""
    resources = {"App": program(line), "FARM": FARM | {"Dependencies": ["App"]}, **(more or {})}
    return {"groups": {"WEB": {"GroupType": "parallel", "MinHealthyTime": 1, **properties, "Resources": resources}}}


class Releases(FakeAccess):
    """Programs whose command line is in ``bad`` fail, and those in ``slow`` stay pending."""

    def __init__(self):
        self.bad, self.slow = {"/bad"}, {"/slow"}
        self.hanging, self.checked = set(), []
        """The resources that fail a check on request, and for each request its nodes and those that were serving."""
        self.starts = []
        """Each start of a program: its node, its command line, and the nodes that were taking clients."""
        self.reports_pending = False
        """Whether programs report that they need a restart, as real ones do."""
        self._runs = {}
        super().__init__()

    def running(self, name="App"):
        """Return the command line that each node runs."""
        config = self.config()
        online = (one for one in config.resources.values() if one.state is ResourceState.ONLINE)
        own = (one for one in online if one.name.partition("#")[0] == name)
        return {config.node_name(config.groups[one.group].owned): self._runs[one.id] for one in own}

    def serving(self):
        return sorted(node for farm in farms(self.config()) for node in farm.serving())

    def crash(self, name):
        """Report a failure, and start the program again as its owner would."""
        resource = self.config().resource_named(name)
        node = self.config().nodes[self.config().groups[resource.group].owned]
        failure = ResourceFailure(resource=resource.id, detail="it ended with exit status 1")
        self._must(ReportStates(node=node.id, incarnation=node.incarnation, lines=(), failures=(failure,)))
        self._runs[resource.id] = resource.effective_private.get("CommandLine")

    def _wanted(self, resource):
        state, line = super()._wanted(resource), resource.effective_private.get("CommandLine")
        if state is not ResourceState.ONLINE or resource.state is ResourceState.ONLINE:
            return state
        if line in self.bad:
            return ResourceState.FAILED
        return ResourceState.ONLINE_PENDING if line in self.slow else state

    def _report(self):
        before = self.config()
        serving = self.serving()
        did = super()._report()
        for resource in self.config().resources.values():
            line = resource.effective_private.get("CommandLine")
            if line and resource.state not in (before.resources[resource.id].state, ResourceState.OFFLINE):
                self._runs[resource.id] = line
                self.starts.append((before.node_name(before.groups[resource.group].owned), line, serving))
                if resource.state is ResourceState.FAILED:
                    self.crash(resource.name)
            if line and self.reports_pending:
                self._report_pending(
                    resource, resource.state is ResourceState.ONLINE and self._runs[resource.id] != line
                )
        return did

    def _report_pending(self, resource, is_pending):
        if is_pending != (RESTART_PENDING_KEY in resource.warnings):
            node = self.config().groups[resource.group].owned
            text = RestartPending(properties=("CommandLine",)) if is_pending else ""
            self._must(SetResourceWarning(resource=resource.id, node=node, key=RESTART_PENDING_KEY, text=text))

    def inquire(self, question, nodes=()):
        if question["topic"] == "command":  # The pull of an image, or a hook.
            return {node: {"phase": "succeeded", "exit_status": 0} for node in nodes}
        if question["topic"] == "check-now":
            self.checked.append((sorted(nodes), self.serving()))
            hanging = {self.config().resource_named(name).id: "no answer" for name in self.hanging}
            return {node: {"problems": hanging, "pending": False} for node in nodes}
        if question["topic"] != "nlb":
            return super().inquire(question, nodes)
        return {node: {"status": self._host_status()} for node in nodes}

    def ask_balancer(self, resource, question):
        return self._host_status()

    def _host_status(self):
        (farm,) = farms(self.config())
        hosts = [
            {"id": int(host.parameters.host), "state": "converged" if host.serving else "stopped"}
            for host in farm.hosts
        ]
        rules = [{"title": rule.title, "state": "enabled", "buckets": {}, "because": ""} for rule in farm.rules]
        return {"hosts": hosts, "rules": rules}


_PREPARED = {}


class Deployed(Scenario):
    """A cluster to which ``documents`` have been deployed."""

    documents = (web(MaxInstances=2),)
    faults = (lose_coordinator, cancel)
    new, old = "/v2", "/v1"

    def __init__(self, *documents):
        super().__init__(Releases())
        documents = documents or self.documents
        if repr(documents) not in _PREPARED:
            for document in documents:
                assert self.run(api.deployment.apply(document))["status"] == "succeeded"
            _PREPARED[repr(documents)] = replace(self.access.config(), recent={}), self.access._index, self.access._runs
        self.access._config, self.access._index, runs = _PREPARED[repr(documents)]
        self.access._runs, self.access.starts = dict(runs), []

    def run(self, start, at_point=lambda driver, is_before: None):
        return self.finish(self.send(start)["number"], at_point)

    def only_reads(self, query):
        return True

    def start(self):
        return api.deployment.apply(web(self.new, MaxInstances=2))

    def check(self, row):
        """All instances run what the configuration has, and no temporary change is left."""
        config, line = self.access.config(), self.new if row["status"] == "succeeded" else self.old
        assert config.resource_named("App").private["CommandLine"] == line
        assert set(self.access.running().values()) == {line}
        assert all(node not in serving and serving for node, _, serving in self.access.starts if self.access.serving())
        assert not any(group.rollout for group in config.groups.values())
        assert not any(resource.pinned for resource in config.resources.values())
        assert all(farm.health.value == "ok" or len(farm.serving()) == 2 for farm in farms(config))
        assert len(self.access.starts) <= 4


class Properties(Deployed):
    documents = ({"groups": {"WEB": {"MinHealthyTime": 1, "Resources": {"App": program("/v1")}}}},)

    def start(self):
        return api.deployment.set_properties("App", [], [assigned("CommandLine", "/v2")])


class Rollback(Properties):
    documents = (*Properties.documents, {"groups": {"WEB": {"Resources": {"App": program("/v2")}}}})
    new, old = "/v1", "/v2"

    def start(self):
        return api.deployment.roll_back("web")
