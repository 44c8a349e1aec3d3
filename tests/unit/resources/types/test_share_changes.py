"""Changes of a file server that affect its shares or their files are refused or explained when they are typed."""

from dataclasses import replace

import pytest

from clussvc.admin.checks.properties.type_values import _quoting_hint
from clussvc.resources.catalogue import built_in_type
from tests.unit.groups.samples import cluster, group, resource
from tests.unit.state.hooks.samples import findings, refusals, verdicts


@pytest.mark.parametrize(
    ("change", "feature"), [({"EncryptData": 1}, "Guest"), ({"Settings": ("nt acl support = no",)}, "WindowsAcls")]
)
def test_a_server_cannot_rule_out_a_feature_of_its_share(change, feature):
    def refusal(value, depends_on):
        server = resource("server", "FILES", type="File Server", private={})
        share = resource("public", "FILES", type="File Share", private={feature: value}, depends_on=depends_on)
        config = cluster(group("FILES", 1), server, share)
        return refusals(config, replace(server, private=change), *change)

    (message,) = refusal(1, ("server",))
    assert "share 'public'" in message and feature in message
    assert [] == refusal(0, ("server",)) == refusal(1, ())


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ((), ("/data *(rw)",), "from 4294967294 to 65534"),
        (("data *(rw)",), (), "changes to 4294967294"),
        ((), ("data *(rw,anonuid=4294967294,anongid=4294967294)",), ""),
        (("data *(ro)",), ("data *(rw)",), ""),
    ],
)
def test_a_change_of_the_anonymous_nfs_user_gets_a_note(old, new, expected):
    before, after = (
        resource("nfs", "FILES", type="NFS Share", private={"ShareName": "data", "Path": "data", "ShareAccess": each})
        for each in (old, new)
    )
    notes = [
        each.text for each in verdicts(cluster(group("FILES", 1), before), after, "ShareAccess") if each.kind == "note"
    ]

    assert bool(expected) == bool(notes) and expected in "".join(notes)


def test_only_a_new_option_of_a_samba_module_gets_a_note():
    old = ("recycle:keeptree = yes",)
    before, after = (
        resource("share", "FILES", type="File Share", private={"Settings": each})
        for each in (old, (*old, "oplocks = no", "full_audit:success = mkdir"))
    )
    note = verdicts(cluster(group("FILES", 1), before), after, "Settings")[0].text

    assert "Samba cannot check full_audit:success. Connect" in note


@pytest.mark.parametrize(
    ("lines", "has_hint"), [(("valid users = a, b", "oplocks = no"), False), (("preexec = env A=1", "B=2"), True)]
)
def test_quoting_is_suggested_only_if_a_samba_line_may_have_been_split(lines, has_hint):
    share = resource("share", "FILES", type="File Share", private={"Settings": lines})
    assert has_hint == bool(_quoting_hint(built_in_type(share.type).info, share, None, ("Settings",)))


@pytest.mark.parametrize("kind", ["File Share", "NFS Share"])
@pytest.mark.parametrize(
    ("path", "is_exposed"), [(".", True), ("/srv", True), (".samba/private", True), (".samba2", False)]
)
def test_a_share_with_the_secrets_of_samba_is_found(kind, path, is_exposed):
    disk = resource("disk", "FILES", type="Physical Disk", private={"MountPoint": "/srv/FILES"})
    server = resource("server", "FILES", type="File Server", private={}, depends_on=("disk",))
    share = resource("share", "FILES", type=kind, private={"ShareName": "a", "Path": path}, depends_on=("server",))
    config = cluster(group("FILES", 1), disk, server, share)

    assert is_exposed == any(finding.code == "state-shared" for finding in findings(config))


@pytest.mark.parametrize(("host", "is_doubtful"), [("fs1", False), ("FS7", True)])
def test_renaming_a_joined_server_in_the_dns_gets_a_warning(host, is_doubtful):
    server = resource("server", "FILES", type="File Server", private={"Domain": "ad.example", "ComputerName": "FS1"})
    name = resource("name", "FILES", type="Network Name", private={"Name": host, "SecureUpdates": 1})
    found = verdicts(cluster(group("FILES", 1), server, name), name)

    assert ["warning"] * is_doubtful == [each.kind for each in found]
