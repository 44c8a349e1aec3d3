"""Fake clusters with many nodes and groups."""

import random
import string
from dataclasses import replace

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.view import PeerView
from clussvc.state.updates import Proposal
from clussvc.system import codec
from tests.cli.fake_access import FakeAccess
from tests.operations.fake_machines import FakeMachines
from tests.operations.harness import World

WIDE_LETTERS = [chr(code) for code in range(0x20000, 0x21000)]
"""Each takes twelve bytes in JSON."""


class StrictAccess(FakeAccess):
    """Enforces the size limit of a log entry, and hears all nodes."""

    def execute(self, update, **options):
        codec.encode_proposal(Proposal(request="0" * 24, proposer=1, at_ms=0, update=update))
        return super().execute(update, **options)

    def view(self):
        nodes = frozenset(self.config().nodes)
        peers = dict.fromkeys(nodes - {1}, PeerView(silent_ms=20, lease_ms=480))
        return replace(super().view(), peers=peers, heard=nodes, running=nodes)


class LargeCluster(World):
    """Groups with random names and one resource each, spread over the first ``owners`` nodes."""

    def __init__(self, *, groups, nodes=3, owners=1, name_length=255, letters=string.ascii_lowercase):
        super().__init__(StrictAccess())
        self.access.planned = True
        self.machines = FakeMachines(self.access)
        self.send(api.resource.create("Job", "Generic Application", "Cluster Group"))
        self.send(api.resource.set_private("Job", [assigned("CommandLine", "/bin/true")], []))
        self.send(api.group.online("Cluster Group", "NODE1"))
        config = self.access.config()
        group = config.group_named("Cluster Group")
        resource = config.resource_named("Job")
        draw = random.Random(1)
        all_nodes = dict(config.nodes)
        for number in range(4, nodes + 1):
            name = "".join(draw.choices(string.ascii_uppercase, k=min(name_length, 63)))
            addresses = (f"10.0.0.{number}",)
            all_nodes[number] = replace(config.nodes[3], id=number, name=name, addresses=addresses, voter=False)
        all_groups = dict(config.groups)
        resources = dict(config.resources)
        for number in range(1, groups):
            key = draw.randbytes(16).hex()
            name = "".join(draw.choices(letters, k=name_length))
            all_groups[key] = replace(group, id=key, name=name, owner=1 + number % owners)
            resources[key] = replace(resource, id=key, name=f"Job {number}", group=key)
        self.access._config = replace(config, nodes=all_nodes, groups=all_groups, resources=resources)

    def change_groups(self, **fields):
        config = self.access.config()
        groups = {key: replace(group, **fields) for key, group in config.groups.items()}
        self.access._config = replace(config, groups=groups)

    def patch(self, nodes=None, *, force=False, at_point=lambda driver, is_before: None, **settings):
        """Run to the end, and return the report."""
        start = api.patch.run_with({"PatchHealthTimeout": "3s", **settings}, nodes, force)
        self.finish(self.send(start)["number"], at_point)
        return self.send(api.patch.report())
