"""What ``upgrade`` converts beyond raising the functional level, and the cases of replay that lose data if missed."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.migrations.configuration.replay import apply_stored
from clussvc.migrations.configuration.upgrade import upgrade
from clussvc.migrations.sentences.replicas import NOT_CAUGHT_UP
from clussvc.model.operations import Lock, Operation, PlannedStep, Status
from clussvc.model.records import RECORDS_PER_ENTRY_MAX
from clussvc.model.resources.deployments import Revision
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state import updates
from clussvc.state.apply.quorum.forced_quorum import with_forced_quorum
from tests.stored_data.simulated.journals import journals

TYPES = built_in_declarations()
SCRIPT = next(info for info in TYPES if info.name == "Generic Script")
PACKAGE = TypeDeclaration(name="Toaster", description="", package="toasters")


def cluster(level, *later):
    """Return three nodes and the group SQL, as the release of that level has created them, after further updates."""
    entries = journals()[level].entries
    count = next(n for n, entry in enumerate(entries, start=1) if isinstance(entry.proposal.update, updates.Batch))
    config = None
    for entry in entries[:count]:
        config = apply_stored(config, entry.proposal).config
    for number, update in enumerate(later):
        applied = apply_stored(config, updates.Proposal(request=f"later-{number}", proposer=1, at_ms=1, update=update))
        assert applied.refusal is None, (update, applied.refusal)
        config = applied.config
    return config


def devices(*orders):
    return [
        updates.CreateFenceDevice(device=name, name=name, node=1, agent="fence_apc", common={"Order": order})
        for name, order in zip("ZYXW", orders, strict=False)
    ]


def orders_and_warnings(config, types=TYPES):
    result = upgrade(config, types)
    warnings = [record for record in result.records if record.name == "fence.order-unconfirmed"]
    return [device.order for device in result.config.fence_devices.values()], len(warnings)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ((100, 100, 200), [100, 101, 200]),
        ((101, 100, 100), [102, 100, 101]),
        ((999, 1000, 1000), [998, 999, 1000]),
        ((0, 5), [0, 5]),
    ],
)
def test_the_fallbacks_of_0_2_0_keep_their_sequence(before, after):
    assert orders_and_warnings(cluster(1, *devices(*before))) == (after, 0)


@pytest.mark.parametrize(
    ("level", "doubts", "warnings"),
    [
        (0, [], 1),
        (1, [updates.RegisterType(declaration=SCRIPT)], 1),
        (1, [updates.RegisterType(declaration=PACKAGE)], 1),
        (1, [updates.SetNodeProperties(node=1, private={"fencetogether": "Z,Y"})], 0),
        (2, [], 0),
    ],
)
def test_no_fence_device_changes_without_proof(level, doubts, warnings):
    assert orders_and_warnings(cluster(level, *devices(100, 100), *doubts)) == ([100, 100], warnings)


def test_an_installed_package_may_have_kept_a_later_release_from_registering():
    assert orders_and_warnings(cluster(1, *devices(100, 100)), (*TYPES, PACKAGE)) == ([100, 100], 1)


def test_two_resources_of_0_1_0_keep_their_common_address():
    private = {"Address": "10.0.0.5", "SubnetMask": "24"}
    created = [
        updates.CreateResource(resource=name, name=name, type="IP Address", group="sql", private=private)
        for name in "ab"
    ]

    config = upgrade(cluster(0, *created), TYPES).config

    assert [resource.private for resource in config.resources.values()] == [private, private]


def test_forced_quorum_awaits_the_replicas_of_a_database_that_had_no_history():
    in_sync = updates.SetSyncSet(resource="db", node=1, epoch=1, term=1, nodes=(1, 2))
    old = cluster(
        1,
        updates.CreateResource(
            resource="db", name="DB", type="PostgreSQL Leader", group="sql", private={"Timeline": 3}
        ),
        updates.AssignGroup(group="sql", epoch=0, to=1, because="a test"),
        replace(in_sync, nodes=None),
        in_sync,
    )
    status = ReplicaStatus(node="NODE2", fitness=1, words="has not caught up with the present leader")
    old = replace(old, resources={"db": replace(old.resources["db"], standings=(status,))})

    config = upgrade(old, TYPES).config

    primary = with_forced_quorum(config, voters=frozenset({2}), generation=9).resources["db"]
    assert (primary.in_step, primary.term, primary.history.allotted) == ((1, 2), 1, 4)
    assert "NODE1" in primary.history.awaited
    assert primary.standings[0].words == NOT_CAUGHT_UP


def test_a_deployment_is_abandoned_and_another_operation_continues():
    def start(kind, group):
        steps, locks = (PlannedStep(name="change_everything"),), (Lock("group", group),)
        return updates.StartOperation(operation=Operation(kind=kind, description=kind, steps=steps, locks=locks))

    revision = Revision(number=1, outcome="running", content=b"", operation=1)
    recorded = updates.RecordRevision(group="sql", revision=revision)

    result = upgrade(cluster(3, start("Deployment.apply", "SQL"), recorded, start("Group.delete", "WEB")), TYPES)

    deployment, deletion = result.config.operations
    assert (deployment.status, deletion.status) == (Status.FAILED, Status.RUNNING)
    assert "change everything" in deployment.progress.left_behind
    assert result.config.groups["sql"].revisions[0].outcome == "failed"
    assert "operation.failed" in [record.name for record in result.records]


def test_a_farm_of_level_4_keeps_its_setting_and_a_delay_that_was_set_stays():
    farm = {"ClusterIPAddress": "10.0.0.6", "HostParameters": ("NODE1 priority=1",)}
    objects = (
        updates.SetGroupProperties(group="web", common={"GroupType": "parallel"}, instances=True),
        updates.CreateResource(resource="nlb", name="NLB", type="Network Load Balancing", group="web", private=farm),
    )
    raised = updates.SetLevel(level=4, types=TYPES)
    delay = updates.SetGroupProperties(group="sql", common={"FailoverDelay": 0})

    older, newer = (upgrade(cluster(3, *later), TYPES).config for later in (objects, (raised, *objects, delay)))

    assert (older.groups["web"].quorum_required, newer.groups["web"].quorum_required) == ("1", "auto")
    assert (older.groups["sql"].failover_delay_s, newer.groups["sql"].failover_delay_s) == (MEASURED_DELAY, 0)
    assert older.groups["web#1"].failover_delay_s == MEASURED_DELAY


def test_the_events_fit_into_one_entry():
    config = cluster(0)
    groups = {f"g{n}": replace(config.groups["sql"], id=f"g{n}", name=f"G{n}") for n in range(RECORDS_PER_ENTRY_MAX)}

    assert len(upgrade(replace(config, groups=groups), TYPES).records) == RECORDS_PER_ENTRY_MAX
