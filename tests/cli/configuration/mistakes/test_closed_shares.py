"""A new share is refused if it is open by omission, or if SMB and NFS could corrupt it. A stored one runs on."""

import pytest

from clussvc.state.updates import SetResourceProperties
from tests.cli.configuration import test_restore
from tests.unit.state.hooks.samples import findings

cluster = test_restore.cluster
REFUSED = 87
CLIENTS = "Access=192.0.2.0/24,grant,C"
NO_OPLOCKS = "'Settings=oplocks = no'"
UNCACHED = "Settings=MDCACHE.Dir_Chunk=0,EXPORT_DEFAULTS.Attr_Expiration_Time=0"
OPEN = {
    "NFS Share": ("ShareName=a Path=/srv/a", CLIENTS),
    "Kernel NFS Share": ("Path=/srv/a", CLIENTS),
    "File Share": ("ShareName=a Path=/srv/a Guest=1", "Security=Everyone,grant,R"),
}
"""For each type: the values of a share that anybody could write to, and a list that closes it."""


def create(name, type_name, values="", group="WEB"):
    return f"res {name} /create /group:{group} '/type:{type_name}' {values and '/priv'} {values}"


def store(cluster, name, **private):
    """Set properties without the checks of the API, as an earlier release could."""
    assert cluster.access.execute(SetResourceProperties(resource=cluster.resource(name).id, private=private)) is None


def listed(cluster):
    return {finding.code for finding in findings(cluster.access.config())}


def add_disk(cluster, name="Disk", point="/srv/files"):
    cluster(create(name, "Physical Disk", f"MountPoint={point}"))


@pytest.mark.parametrize("type_name", OPEN)
def test_a_new_share_names_who_may_use_it(cluster, type_name):
    values, access = OPEN[type_name]
    parameters = ", ".join(value.replace("=", ": ") for value in values.split())
    file = cluster.file(f"groups: {{WEB: {{Resources: {{R: {{Type: {type_name}, Parameters: {{{parameters}}}}}}}}}}}")

    for line in (create("R", type_name, values), f"/apply:{file} /yes"):
        assert "Everyone,grant" in cluster(line, status=REFUSED)
    cluster(create("R", type_name))
    cluster(f"res R /priv {values}", status=REFUSED)
    cluster(f"res R /priv {access}", f"res R /priv {values}")
    assert "share-open" not in listed(cluster)


@pytest.mark.parametrize(
    ("type_name", "access"),
    [
        ("NFS Share", "Access=Everyone,grant,C"),
        ("NFS Share", "'ShareAccess=a *(rw)'"),
        ("Kernel NFS Share", "'Clients=*(rw)'"),
        ("File Share", "Security=Everyone,grant,C"),
        ("File Share", "'Settings=read only = no'"),
    ],
)
def test_everyone_can_be_named_but_not_implied_afterwards(cluster, type_name, access):
    cluster(create("R", type_name, f"{OPEN[type_name][0]} {access}"))
    name = access.strip("'").partition("=")[0]
    cluster(f"res R /priv {name} /usedefault", status=REFUSED)


def test_each_export_needs_a_list(cluster):
    values = "ShareName=a Path=/srv/a FurtherShares=b=/srv/b 'ShareAccess=a 192.0.2.7(rw)'"
    assert "/b" in cluster(create("R", "NFS Share", values), status=REFUSED)


def test_a_stored_open_export_runs_on_but_gets_no_new_neighbour(cluster):
    cluster(create("R", "NFS Share"))
    store(cluster, "R", ShareName="a", Path="/srv/a")
    backup = cluster.backup()

    cluster("res R /priv GracePeriod=20", "res R /priv ShareName=b", "res R /priv Path=/srv/b")
    cluster("res R /priv FurtherShares=c=/srv/c", status=REFUSED)
    cluster("res R /rename:S", "res S /delete", f"/restore:{backup} /yes")

    assert {"ShareName": "a", "Path": "/srv/a"} == cluster.resource("R").private
    assert "share-open" in listed(cluster)
    assert "R exports /a to every client" in cluster("validate WEB")


@pytest.mark.parametrize("nfs", ["NFS Share", "Kernel NFS Share"])
@pytest.mark.parametrize(("outer", "inner"), [("SMB", "NFS"), ("NFS", "SMB")])
@pytest.mark.parametrize("order", [("SMB", "NFS"), ("NFS", "SMB")])
def test_the_second_protocol_on_a_directory_is_refused(cluster, nfs, outer, inner, order):
    paths = {outer: "/srv/a", inner: "/srv/a/b"}
    name = "ShareName=a" if nfs == "NFS Share" else ""
    cluster("group OTHER /create")
    lines = {
        "SMB": create("SMB", "File Share", f"ShareName=a ShareSubDirs=1 Path={paths['SMB']}"),
        "NFS": create("NFS", nfs, f"{name} {CLIENTS} Path={paths['NFS']}", "OTHER"),
    }
    cluster(lines[order[0]])

    assert "oplocks = no" in " ".join(cluster(lines[order[1]], status=REFUSED).split())


def test_an_overlap_is_refused_when_a_dependency_or_a_mount_point_causes_it(cluster):
    add_disk(cluster)
    add_disk(cluster, "Other", "/srv/other")
    cluster(create("SMB", "File Share", "ShareName=a Path=a"), "res SMB /adddep:Disk")
    cluster(create("NFS", "NFS Share", f"ShareName=a Path=. {CLIENTS}"))

    assert "/srv/files/a" in cluster("res NFS /adddep:Disk", status=REFUSED)
    cluster("res NFS /adddep:Other")
    assert "both SMB and NFS" in " ".join(cluster("res Other /priv MountPoint=/srv/files/a/b", status=REFUSED).split())


def test_the_caches_of_a_common_directory_stay_off(cluster):
    cluster(create("Server", "File Server", NO_OPLOCKS), create("SMB", "File Share", "ShareName=a Path=/srv/a"))
    cluster("res SMB /adddep:Server")
    cluster(create("NFS", "NFS Share", f"ShareName=a Path=/srv/a {CLIENTS} {UNCACHED}"))
    assert "shares-overlap" not in listed(cluster)

    for line in (
        "res Server /priv Settings /usedefault",
        "res NFS /priv Settings /usedefault",
        "res SMB /priv 'Settings=oplocks = yes'",
        "res SMB /priv 'Settings=fake oplocks = yes'",
        "res SMB /removedep:Server",
    ):
        assert "both SMB and NFS" in " ".join(cluster(line, status=REFUSED).split())


def test_a_stored_overlap_runs_on_and_can_be_fixed_in_steps(cluster):
    add_disk(cluster)
    cluster(create("SMB", "File Share", "ShareName=a Path=a"), create("NFS", "NFS Share", f"ShareName=a {CLIENTS}"))
    cluster("res SMB /adddep:Disk", "res NFS /adddep:Disk")
    store(cluster, "NFS", Path="a/b")
    backup = cluster.backup()

    cluster("res SMB /rename:Office", "res NFS /priv ShareName=b", "res Disk /priv MountPoint=/srv/moved")
    cluster("res NFS /priv FurtherShares=c=a/c", status=REFUSED)
    cluster("res NFS /delete", f"/restore:{backup} /yes")
    assert "shares-overlap" in listed(cluster)
    cluster(f"res SMB /priv {NO_OPLOCKS}", f"res NFS /priv {UNCACHED}")
    assert "shares-overlap" not in listed(cluster)


def test_only_a_new_smb_share_is_set_to_write_through(cluster):
    cluster(create("Old", "File Share", "ShareName=a Path=/srv/a"))
    store(cluster, "Old", WriteThrough=None)
    backup = cluster.backup()
    cluster("res Old /delete", f"/restore:{backup} /yes")
    cluster(create("New", "File Share"), create("Fast", "File Share", "WriteThrough=0"))

    assert [None, 1, 0] == [cluster.resource(name).private.get("WriteThrough") for name in ("Old", "New", "Fast")]


def test_pruning_keeps_what_the_file_gave_a_new_share(cluster):
    file = cluster.file("groups: {WEB: {Resources: {R: {Type: File Share, Parameters: {ShareName: a, Path: /a}}}}}")
    cluster(f"/apply:{file} /prune /yes")

    assert "Nothing needs to be changed" in cluster(f"/apply:{file} /prune /yes", status=3)
    assert 1 == cluster.resource("R").private["WriteThrough"]


@pytest.mark.parametrize("share", [("File Share", ""), ("NFS Share", CLIENTS)])
def test_a_share_of_sambas_passwords_is_refused_on_every_route(cluster, share):
    type_name, access = share
    add_disk(cluster)
    cluster(create("Server", "File Server"), "res Server /adddep:Disk")

    cluster(create("Top", type_name, f"ShareName=a Path=/srv/files {access}"), status=REFUSED)
    cluster(create("Top", type_name, f"ShareName=a Path=. {access}"))
    cluster("res Top /adddep:Server", status=REFUSED)
    cluster("res Top /priv Path=a", "res Top /adddep:Server")
    cluster("res Server /priv StateFolder=a/state", status=REFUSED)
    assert "state-shared" not in listed(cluster)


def test_a_keytab_stays_outside_the_shares(cluster):
    add_disk(cluster)
    cluster(create("NFS", "NFS Share", f"ShareName=a Path=a {CLIENTS}"), "res NFS /adddep:Disk")

    assert "Keytab" in cluster("res NFS /priv Keytab=a/nfs.keytab", status=REFUSED)
    cluster("res NFS /priv Keytab=nfs.keytab")
    cluster("res NFS /priv Path=.", status=REFUSED)


def test_a_stored_share_of_the_passwords_can_still_be_changed(cluster):
    add_disk(cluster)
    cluster(create("SMB", "File Share", "ShareName=a Path=a"), "res SMB /adddep:Disk")
    store(cluster, "SMB", Path=".")

    cluster("res SMB /priv ShareName=b", "res Disk /priv MountPoint=/srv/moved")
    cluster(create("Server", "File Server"), "res Server /adddep:Disk", "res SMB /adddep:Server")
    assert "state-shared" in listed(cluster)
