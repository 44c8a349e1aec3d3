"""Values that resources write about themselves are not configuration."""

import pytest

from clussvc.admin.document import changes_to, document_of, with_secrets
from clussvc.admin.document.notes import ignored_values
from clussvc.service.backups.recovery import without_stale_state
from clussvc.state.updates import CreateResource, SetResourceProperties
from tests.cli.fake_access import FakeAccess

TASK = {"CommandLine": "true", "Schedule": "@daily"}
RAN, RAN_AGAIN = "2026-01-01T00:00:00.000+00:00 succeeded", "2026-01-02T00:00:00.000+00:00 succeeded"


def cluster_with(type_name, private):
    access = FakeAccess()
    group = access.config().default_group
    assert access.execute(CreateResource(resource="r", name="R", type=type_name, group=group, private=private)) is None
    return access


def parameters_of(document):
    return document["groups"]["Cluster Group"]["Resources"]["R"]["Parameters"]


def resource_sets(access, **values):
    assert access.execute(SetResourceProperties(resource="r", private=values, because="it set it")) is None


@pytest.mark.parametrize(
    ("type_name", "private", "name"),
    [
        ("Scheduled Task", TASK, "LastRun"),
        ("PostgreSQL", {"Port": 5433}, "Version"),
        ("Message Queuing", {"Port": 5673}, "Version"),
        ("Generic Script", {"ScriptFilepath": "/x.py"}, "State.Cursor"),
    ],
)
def test_state_is_not_exported_applied_or_pruned(type_name, private, name):
    access = cluster_with(type_name, {**private, name: RAN})
    document = document_of(access.config())
    assert parameters_of(document) == parameters_of(with_secrets(access.config())) == private
    resource_sets(access, **{name: RAN_AGAIN})
    assert changes_to(access.config(), document, prune=True) == []
    parameters_of(document)[name] = RAN  # An export of 0.2.0 contains the value.
    assert changes_to(access.config(), document, prune=True) == []


def test_a_learned_value_is_exported_and_an_older_file_does_not_remove_it():
    access = cluster_with("Physical Disk", {"Disk": "/dev/x", "MountPoint": "/srv/x"})
    older = document_of(access.config())
    resource_sets(access, Signature="1234")
    assert changes_to(access.config(), older, prune=True) == []
    assert parameters_of(document_of(access.config()))["Signature"] == "1234"


def test_a_file_does_not_reenable_a_used_initialize_flag():
    access = cluster_with("PostgreSQL", {"Initialize": 1})
    first = document_of(access.config())
    resource_sets(access, Initialize=0)
    assert changes_to(access.config(), first, prune=True) == []
    assert [
        "Initialize of resource 'R' was not applied" in each
        for each in ignored_values(access.config(), first["groups"])
    ] == [True]


def test_a_recovered_cluster_does_not_trust_the_last_run_in_its_backup():
    config = cluster_with("Scheduled Task", {**TASK, "LastRun": RAN}).config()
    assert without_stale_state(config).resources["r"].private == TASK
