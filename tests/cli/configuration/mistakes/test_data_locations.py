"""A started resource keeps the location of its data, which would not follow a change."""

import pytest

from clussvc.resources.catalogue import built_in_declarations
from tests.cli.configuration import test_restore

cluster = test_restore.cluster
REFUSED = 87


def test_every_type_with_a_data_directory_declares_it():
    names = {info.name for info in built_in_declarations() if any(known.locates_data for known in info.private)}

    assert names >= {"PostgreSQL", "PostgreSQL Copy", "MariaDB Replica", "Mirrored Disk"}


@pytest.fixture
def started(cluster):
    cluster("res Data /create /group:WEB '/type:Physical Disk' /priv Disk=/dev/sdb MountPoint=/srv/a")
    cluster("res Data /prop FencingRequired=0", "res Data /online /wait:0")
    return cluster


@pytest.mark.parametrize("change", ["MountPoint=/srv/b", "disk=/dev/sdc"])
def test_a_location_changes_only_while_the_resource_is_offline(started, change):
    assert "the data would not move" in started(f"res Data /priv {change}", status=REFUSED)

    started("res Data /offline /wait:0", f"res Data /priv {change}")

    assert change.partition("=")[2] in started.resource("Data").private.values()


def test_another_spelling_of_the_same_path_is_accepted(started):
    started("res Data /priv MountPoint=/srv/a/")

    assert "/srv/a/" == started.resource("Data").private["MountPoint"]
