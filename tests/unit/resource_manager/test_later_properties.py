"""Properties that earlier releases do not know are refused until all nodes are upgraded."""

from dataclasses import replace

import pytest

from clussvc.global_update.apply.resource_types import with_types
from clussvc.resource_manager.mistakes import mistakes_of
from clussvc.resources.types.catalogue import built_in_declarations
from tests.unit.groups.samples import cluster, group, resource


@pytest.mark.parametrize(
    ("kind", "name", "value"),
    [
        ("File Server", "Domain", "ad.example.com"),
        ("File Share", "WriteThrough", 0),
        ("File Share", "encryptdata", 1),
        ("NFS Share", "Versions", ("3", "4")),
        ("Kernel NFS Share", "ManageGroups", 1),
        ("Kernel NFS Share", "Access", ("@builders", "grant", "C")),
        ("NFS Share", "Access", ("192.0.2.7", "grant", "R", "build1.example.com", "grant", "C")),
        ("NFS Share", "ShareName", "/srv/nfs/projects"),
        ("NFS Share", "FurtherShares", ("builds=builds", "/srv/nfs/old=old")),
    ],
)
@pytest.mark.parametrize("level", [1, 2])
def test_file_server_properties_need_level_2(kind, name, value, level):
    share = replace(resource("share", "FILES"), type=kind, private={"StateFolder": ".state", name: value})
    config = with_types(replace(cluster(group("FILES", 1), share), level=level), built_in_declarations())

    refused = [each.name for each in mistakes_of(config, share) if "functional level" in each.reason]

    assert ([name] if level == 1 else []) == refused


def test_the_nfs_values_of_earlier_releases_need_no_upgrade():
    access = "192.0.2.7,deny,F,192.0.2.0/24,grant,C,2001:db8::1,grant,C,EVERYONE,grant,R"
    private = {"ShareName": "data", "FurtherShares": ("old=/srv/old",), "Access": tuple(access.split(","))}
    share = replace(resource("share", "FILES"), type="NFS Share", private=private)

    assert [] == list(mistakes_of(replace(cluster(group("FILES", 1), share), level=1), share))
