"""Validation of directories that are shared by both SMB and NFS."""

from dataclasses import replace

import pytest

from clussvc.state.result import with_resources
from tests.unit.diagnostics.samples import healthy
from tests.unit.state.hooks.samples import findings

OPLOCKS, LATE, ACLS = "SMB clients cache", "see changes by SMB clients late", "not bound by Windows ACLs"
NO_ATTRIBUTES, NO_LISTINGS = "/data:attr_expiration_time = 0", "MDCACHE.Dir_Chunk=0"
READERS = ("Everyone", "grant", "R")


def risks(smb, nfs, nfs_type="NFS Share"):
    config = healthy()

    def made(name, kind, private, *depends_on):
        return replace(config.resources["SITE"], id=name, name=name, type=kind, private=private, depends_on=depends_on)

    resources = [
        made("Disk", "Physical Disk", {"MountPoint": "/srv/files"}),
        made("Server", "File Server", {}, "Disk"),
        made("SMB", "File Share", {"ShareName": "data", "Path": "data", **smb}, "Server"),
        made("NFS", nfs_type, {"ShareName": "data", "Path": "data", **nfs}, "Disk"),
    ]
    text = "".join(each.sentence for each in findings(with_resources(config, resources)))
    return {each for each in (OPLOCKS, LATE, ACLS) if each in text}


@pytest.mark.parametrize(
    ("smb", "nfs", "expected"),
    [
        ({}, {}, {OPLOCKS, LATE}),
        ({"Settings": ("oplocks = no", "fake oplocks = yes")}, {}, {OPLOCKS, LATE}),
        ({}, {"ShareAccess": ("data *(rw,ro)",)}, {LATE}),
        ({}, {"Path": "database"}, set()),
        ({}, {"Path": "/srv/files/x/../data/inner/"}, {OPLOCKS, LATE}),
        ({}, {"Path": "other", "FurtherShares": ("all=.",)}, {OPLOCKS, LATE}),
        ({"Security": READERS}, {}, {OPLOCKS}),
        ({"Settings": ("read only = yes",)}, {"Access": READERS}, set()),
        ({"Settings": ("writable = no",)}, {}, {OPLOCKS}),
        ({}, {"ShareAccess": ("/data *(ro,insecure)",)}, {LATE}),
        ({}, {"Access": READERS, "ShareAccess": ("data *(insecure,rw)",)}, {OPLOCKS, LATE}),
        ({"Settings": ("OpLocks = No",)}, {"ShareSettings": (NO_ATTRIBUTES,), "Settings": (NO_LISTINGS,)}, set()),
        ({}, {"ShareSettings": (NO_ATTRIBUTES,)}, {OPLOCKS, LATE}),
        ({}, {"Settings": ("EXPORT_DEFAULTS.Attr_Expiration_Time=0", NO_LISTINGS)}, {OPLOCKS}),
        ({"Security": READERS, "WindowsAcls": 1}, {"Access": READERS}, {ACLS}),
    ],
)
def test_risks_of_an_overlap(smb, nfs, expected):
    assert expected == risks(smb, nfs)


def test_the_kernel_server_has_no_cache_of_its_own():
    assert {OPLOCKS} == risks({}, {}, "Kernel NFS Share")
