"""Random updates that fit the present configuration, aimed at the rules that differ between functional levels."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update import updates as u
from clussvc.model.config import Interface
from clussvc.model.properties import PROPERTIES
from clussvc.model.resources.deployments import Revision
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration
from clussvc.model.security.api_tokens import ApiToken
from clussvc.model.settings import CHECKPOINT_BYTES_MAX
from clussvc.model.states import MoveCause, ResourceState
from clussvc.model.user_input.file_digests import files_by_digest
from tests.unit.global_update.apply.test_invariants import fitted

SECRET = "a" * 64
VALUES = {
    "TimingProfile": ["lan", "wan", "fast", "auto", "vm", "1500ms", "LAN"],
    "FailoverDelay": ["0", 5, "auto", "measured"],
    "MinimumLease": [0, 1_000],
    "GroupType": ["parallel", "failover"],
    "Uses": ["slots=1"],
    "Limits": ["slots=1"],
    "NodeConditions": ["pingd>0"],
}
ADDRESSES = ["10.0.0.5", "10.0.0.6", "192.0.2.1", "10.0.0.0", "nonsense"]
PRIVATE = {
    "IP Address": {"Address": ADDRESSES, "SubnetMask": ["24", "255.255.255.0", "32"]},
    "Network Load Balancing": {
        "ClusterIPAddress": ADDRESSES,
        "HostParameters": [("NODE1 priority=1", "NODE2 priority=2"), ("NODE1", "NODE2"), ("?",)],
    },
    "Generic Application": {"CommandLine": ["sleep 1", "sleep 2"], "CurrentDirectory": ["/", "/srv", "relative"]},
    "Generic Script": {
        "ScriptFilepath": ["/srv/a.py", "/srv/b.py", "c.py"],
        "Password": ["one", "two"],
        "ConfigFiles": [("/etc/a\nx",)] * 9 + [("/etc/a\n" + "x" * 70_000,)],
    },
    "Generic Service": {"ServiceName": ["cron", "no name"]},
    "Virtual Machine": {"Disks": [("a.img",), ("/srv/a.img",)]},
    "Toaster": {"Slots": [1, 4]},
}
REPLICATED = [
    ("PostgreSQL Copy", "PostgreSQL Leader"),
    ("Mirror Replica", "Mirrored Disk"),
    ("OCF Agent", "Leadership"),
]


def toaster(version, *private):
    return TypeDeclaration(name="Toaster", description="", private=private, version=version, package="toasters")


def token(name, expires_ms):
    return ApiToken(name=name, role="operator", secret_sha256=SECRET, created_by="ann", expires_ms=expires_ms)


def full_tables():
    """Yield updates that overfill the tables of certificates and API tokens."""
    certificates = [u.RecordCertificate(name=f"n{n % 700}", key=f"k{n}", role="r") for n in range(2_002)]
    yield u.Batch(updates=tuple(certificates[:2_000]))
    tokens = [u.CreateApiToken(token=token(f"t{n}", n + 1)) for n in range(501)]
    yield u.Batch(updates=tuple(tokens[:500]))
    yield tokens[500]
    yield u.RevokeCertificate(name="n1", key="k1")
    yield certificates[2_000]
    yield u.RevokeCertificate(name="n2")
    yield u.RevokeCertificate(name="n2")
    yield certificates[2_001]


def rare_cases():
    """Yield updates that reach the rules which random ones miss. They follow ``Stories.setup``."""
    yield u.RequestFailover(group="sql", epoch=1, resource="app", because="x", at_ms=1)
    yield u.SetResourceProperties(resource="app", common={"PendingTimeout": 9_000})
    yield u.RegisterType(declaration=toaster(1, PropertyInfo(name="Slots", kind="D")))
    yield u.CreateResource(resource="t", name="T", type="Toaster", group="sql", private={"Slots": 4})
    yield u.RegisterType(declaration=toaster(2, PropertyInfo(name="Slots", kind="D", maximum=2)))
    yield u.RegisterType(declaration=toaster(3))
    for name, group in (("vm1", "sql"), ("vm2", "core")):
        yield u.CreateResource(resource=name, name=name, type="Virtual Machine", group=group, private={"Disks": ("a",)})
    files = {"ConfigFiles": ("/etc/a\nx",)}
    yield u.ReportReloadFailure(resource="app", node=1, reason="x", rejected={}, last_good=files)
    revision = Revision(number=1, outcome="applied", content=b"", files=tuple(files_by_digest([files])))
    yield u.RecordRevision(group="sql", revision=revision)
    yield u.NodeDown(node=1, incarnation=1, voters_version=0, because="x", silent=True)
    yield u.NodeFenced(node=1, incarnation=1, because="x")


class Stories:
    """The updates of one journal. Each journal concentrates on a few subjects, so that their updates meet."""

    def __init__(self, rng, journal):
        self._rng, self._journal = rng, journal
        subjects = [self._objects, self._properties, self._replicas, self._files, self._votes, self._relations]
        self._subjects = [self._ownership, self._nodes, *rng.sample(subjects, 2) * 2]

    @property
    def _config(self):
        return self._journal.config

    def _pick(self, values):
        return self._rng.choice(list(values) or [""])

    def next_update(self):
        group = self._config.groups[self._pick(self._config.groups)]
        resource = self._config.resources.get(self._pick(self._config.resources))
        node = self._config.nodes[self._pick(self._config.nodes)]
        subject = self._pick(self._subjects) if resource else self._objects
        return fitted(self._config, self._pick(subject(group, resource, node)))

    def setup(self):
        yield u.NodeUp(node=1, incarnation=0, boot=1, attempt=1)
        for node in (2, 3):
            yield u.AddJoinToken(token="t", secret_sha256=SECRET, expires_ms=2_000_000)
            where = {"addresses": (f"192.0.2.{node}",), "port": 3343, "admin_port": 0, "at_ms": 0}
            yield u.AdmitNode(token="t", secret_sha256=SECRET, node_name=f"NODE{node}", **where)
            yield u.NodeUp(node=node, incarnation=0, boot=1, attempt=1)
            if node == 2 or self._rng.random() < 0.3:
                yield u.SetVoter(node=node, voter=True, voters_version=self._config.voters_version)
        yield u.Batch(updates=(u.CreateGroup(group="sql", name="SQL"), u.CreateGroup(group="web", name="WEB")))
        yield u.SetGroupProperties(group="web", common={"GroupType": "parallel"}, instances=True)
        yield u.SetPreferredOwners(group="sql", nodes=(2, 1))
        if self._replicas in self._subjects and self._config.types:
            replica, primary = self._pick(pair for pair in REPLICATED if pair[1].casefold() in self._config.types)
            yield u.CreateResource(resource="site", name="SITE", type=replica, group="web")
            leads = self._config.types[primary.casefold()].declaration.leads
            yield u.CreateResource(resource="app", name="APP", type=primary, group="sql", private={leads: "SITE"})
        for name, group in (("disk", "sql"), ("app", "sql"), ("r4", "sql"), ("site", "web")):
            kind = {"type": "Generic Application", "private": {"CommandLine": "sleep 1"}}
            yield u.CreateResource(resource=name, name=name.upper(), group=group, **kind)
        if self._objects in self._subjects:
            farm = {"ClusterIPAddress": "10.0.0.6", "HostParameters": ("NODE1 priority=1", "NODE2 priority=2")}
            yield u.CreateResource(resource="nlb", name="NLB", type="Network Load Balancing", group="web", private=farm)
        yield u.Batch(updates=tuple(u.AddDependency(resource="app", provider=name) for name in ("disk", "r4")))
        if self._votes in self._subjects:
            yield u.SetClusterProperties(common={"TimingProfile": "auto"}, quicker=True)
        if self._relations in self._subjects:
            yield u.SetAlternatives(resource="app", sets=(("disk",), ("r4",)))
        owners = (("sql", 1), ("web#1", 1), ("web#2", 2))
        yield u.Batch(updates=tuple(u.AssignGroup(group=key, epoch=0, to=node, because="x") for key, node in owners))

    def _private(self, type_name):
        choices = PRIVATE.get(type_name, {})
        return {name: self._pick(values) for name, values in choices.items() if self._rng.random() < 0.85}

    def _common(self, kind):
        names = ["TimingProfile"] * 4 + ["FailoverDelay"] * 4 + ["AntiAffinityClassNames", "SeparateMonitor"] * 3
        known = self._pick(one for one in PROPERTIES[kind] for _ in range(1 + names.count(one.name)))
        plausible = known.choices or {"D": [0, 1, 100], "S": ["WEB", "SQL"], "M": ["WEB", "SQL"]}[known.kind]
        return {known.name: self._pick([None, *VALUES.get(known.name, plausible)])}

    def _objects(self, group, resource, node):
        name, kind = f"x{self._rng.randrange(6)}", self._pick([*PRIVATE, "IP Address", "Network Load Balancing"])
        create = u.CreateResource(resource=name, name=name, type=kind, group=group.id, private=self._private(kind))
        yield from (create, create, create, replace(create, common=self._common("resource")))
        yield u.CreateGroup(group=name, name=name)
        slots = PropertyInfo(name="Slots", kind="D", maximum=self._pick([2, 8]))
        yield u.RegisterType(declaration=toaster(self._rng.randint(1, 9), *self._pick([[slots], [slots], []])))
        yield u.SetTypeProperties(type=kind, common={"IsAlivePollInterval": 1_000}, private={"Note": name})
        if resource:
            change = u.SetResourceProperties(resource=resource.id, private=self._private(resource.type))
            yield from (change, change, replace(change, because="a script"), u.DeleteResource(resource=resource.id))

    def _properties(self, group, resource, node):
        yield u.SetClusterProperties(common=self._common("cluster"), quicker=True)
        yield u.SetNodeProperties(node=node.id, common=self._common("node"))
        for _ in range(2):
            yield u.SetGroupProperties(group=group.id, common=self._common("group"), instances=True)
        yield u.SetGroupProperties(group=group.id, private={"A": 1}, expected_common=self._common("group"))
        yield u.SetResourceProperties(resource=resource.id, common=self._common("resource"))
        device = {"device": f"d{self._rng.randrange(4)}", "common": self._pick([{}, self._common("fence")])}
        yield u.CreateFenceDevice(name=device["device"], node=self._pick([1, 2]), agent="fence_x", **device)
        yield u.SetFenceDeviceProperties(private={"password": "secret"}, **device)

    def _ownership(self, group, resource, node):
        causes = [MoveCause.ADMIN, MoveCause.NETWORK_FAILURE, MoveCause.RESOURCE_FAILURE]
        cause = group.move.cause if group.move else self._pick(causes)
        move = u.MoveGroup(group=group.id, to=self._pick([None, node.id]), cause=cause, because="x", epoch=group.epoch)
        yield from (move, u.Batch(updates=(replace(move, to=None), move)))
        yield u.GroupReleased(group=group.id, epoch=0, node=node.id, because="x")
        for released in (one for one in self._config.groups.values() if one.released and not one.parallel):
            yield u.AssignGroup(group=released.id, epoch=0, to=self._pick([released.owner or 1, node.id]), because="x")
        yield from (u.OnlineGroup(group=group.id), u.OfflineResource(resource=resource.id))
        yield u.RequestFailover(group=group.id, epoch=0, resource=resource.id, because="x", at_ms=1)
        owner = self._config.groups[resource.group].owned or 1
        for state in (ResourceState.ONLINE, ResourceState.ONLINE, ResourceState.FAILED):
            failures = (u.ResourceFailure(resource=resource.id, detail="x"),) * (state is ResourceState.FAILED)
            lines = (u.ResourceStatus(resource=resource.id, state=state, detail=""),)
            yield u.ReportStates(node=owner, incarnation=0, lines=lines, failures=failures)

    def _nodes(self, group, resource, node):
        for down in (one for one in self._config.nodes.values() if not one.up):
            for boot in (down.boot, down.boot + 1):
                admission = u.NodeUp(node=down.id, incarnation=down.incarnation, boot=boot, attempt=down.attempt + 1)
                yield from (u.Batch(updates=(admission,)),) * 2
            yield u.ConfirmNodeDown(node=down.id)
        silent = self._config.level >= 2
        yield u.NodeDown(node=node.id, incarnation=0, voters_version=0, because="x", silent=silent)
        pause = u.PauseNode(node=node.id, drained=(group.id,) * bool(self._config.level))
        yield u.ResumeNode(node=node.id) if node.paused else pause
        for trouble in ("", "the link is down"):
            interface = Interface(position=0, address="", prefix=24, trouble=trouble)
            yield u.ReportInterfaces(node=node.id, incarnation=0, interfaces=(interface,))

    def _replicas(self, group, resource, node):
        primary = self._config.resources.get("app", resource)
        home, is_later = self._config.groups[primary.group], self._config.level >= 2
        term = u.SetSyncSet(resource=primary.id, node=home.owner or 1, epoch=home.epoch, term=primary.term)
        yield from (term, replace(term, nodes=()), replace(term, nodes=(term.node, node.id)))
        yield replace(term, nodes=(term.node, node.id), timeline=is_later * self._rng.randint(0, 3))
        position = WalPosition(system="s", timeline=1, offset=self._rng.randrange(99)) if is_later else None
        report = {"standings": (ReplicaStatus(node=node.name, fitness=1, words="is in sync"),), "position": position}
        yield u.ReportReplicaStatus(resource=primary.id, node=term.node, term=primary.term * is_later, **report)
        yield from (u.ForcePrimary(resource=primary.id, node=node.id),) * 2
        yield u.GroupReleased(group=home.id, epoch=0, node=node.id, because="x")

    def _files(self, group, resource, node):
        yield from (u.SetCheckpoints(resource="app", add=("/etc/a",), secret=secret) for secret in (False, True))
        for checkpoint in self._config.checkpoints.values():
            owner = self._config.groups[self._config.resources[checkpoint.resource].group].owner or 1
            large = "A" * (CHECKPOINT_BYTES_MAX + 400)
            for content in (f"QUJ{node.id}", f"QUK{node.id}", self._pick(["", "", "", large])):
                yield u.SaveCheckpoint(checkpoint=checkpoint.id, node=owner, content=content)
        expires_ms = 5_000_000 * (self._config.level >= 2)
        yield u.RecordCertificate(name="ann", key=self._pick("abc"), role="operator", expires_ms=expires_ms)
        yield u.RevokeCertificate(name="ann", key=self._pick(["", "a"]))
        yield u.CreateApiToken(token=token(self._pick("ab"), 9_000_000))

    def _votes(self, group, resource, node):
        if not self._config.witness.configured:
            yield from (u.SetWitness(path="/srv/witness", token="0" * 16),) * 2
            yield from (u.SetWitness(path="witness://w", token="0" * 16, credential="secret"),) * 2
        yield from (u.OpenWitness(voters_version=0),) * 2
        yield u.DropVote(node=node.id, voters_version=0)
        yield u.SetVoter(node=node.id, voter=not node.voter, voters_version=0)
        yield u.SetClusterProperties(common={"TimingProfile": self._pick(["lan", "wan", "auto", "auto"])}, quicker=True)
        version = self._config.voters_version
        for lease_ms in (250, 250, 2_000):
            needs = {"lease_ms": lease_ms, "because": "x", "shorten_at_version": version}
            yield u.Batch(updates=tuple(u.ReportLeaseNeed(node=key, **needs) for key in self._config.nodes))

    def _relations(self, group, resource, node):
        for key in ("disk", resource.id):
            yield u.RemovePossibleOwner(resource=key, node=node.id)
        yield u.AddPossibleOwner(resource=resource.id, node=node.id)
        yield u.MoveResource(resource=resource.id, group=group.id)
        yield u.OnlineResource(resource=resource.id)
        yield u.OnlineGroup(group="sql", to=node.id)
        yield u.MoveGroup(group="sql", to=node.id, cause=MoveCause.ADMIN, because="x")
