"""No value or edit of an access list admits anyone whom it does not name."""

import re

import pytest

from clussvc.plugin.commands.kinds import Setting
from clussvc.resources.catalogue import built_in_declarations
from clussvc.resources.types.shares.nfs import access, ganesha_conf
from clussvc.resources.types.shares.smb_options.lines import share_lines
from tests.cli.configuration import test_restore
from tests.cli.importers.file_servers.support import of_type, planned

cluster = test_restore.cluster
SHARE = "ShareName=a Path=a"
REQUIRED = {
    "File Share": SHARE,
    "NFS Share": SHARE,
    "Kernel NFS Share": "Path=a",
    "PostgreSQL Copy": "Folder=/a LeaderAddress=192.0.2.1 Password=secret-123",
}
NFS_MISTAKES = ["0.0.0.0,grant,C", "::,grant,C", ",grant,C", "192.0.2.0/0,grant,C", "Everyone,grant,R:security"]
LISTS = {
    ("File Share", "Security"): ("anna,grant,R", "Everyone,grant,C", [",grant,C", "anna,grnat,R", ":security"]),
    ("File Share", "Settings"): ("valid users = anna", "valid users = @all", ["valid users =", "oplocks = no"]),
    ("File Server", "Settings"): ("hosts allow = 192.0.2.7", "hosts allow = ALL", ["hosts allow =", "deadtime = 1"]),
    ("NFS Share", "Access"): ("192.0.2.7,grant,C", "Everyone,grant,C", NFS_MISTAKES),
    ("NFS Share", "ShareAccess"): ("a 192.0.2.7(rw)", "a *(rw)", ["a 0.0.0.0(rw)", "a", "a host (rw)", "b host"]),
    ("Kernel NFS Share", "Access"): ("Everyone,grant,R", "Everyone,grant,C", NFS_MISTAKES[:-1]),
    ("Kernel NFS Share", "Clients"): ("192.0.2.7(rw)", "*(rw)", ["0.0.0.0", "(rw)", "host (rw)"]),
    ("Print Spooler", "Clients"): ("192.0.2.0/24", "0.0.0.0/0", ["192.0.2.0/2", "192.0.2"]),
    ("PostgreSQL Copy", "Access"): ("host all bob all reject", "host all bob all md5", ["host a a 10.0.0.0/2 md5"]),
}
"""For each list: a restrictive value, a wider one that names whom it admits, and mistakes."""
NFS_LIFTS = [
    ("192.0.2.7,deny,F,192.0.2.0/24,grant,C", "192.0.2.0/24,grant,C", "192.0.2.7"),
    ("192.0.2.7,grant,R,Everyone,grant,C", "Everyone,grant,C", "192.0.2.7"),
    ("192.0.2.7,grant,R", "198.51.100.0/24,grant,C", ""),
]
LIFTS = {
    ("File Share", "Security"): [
        ("@office,grant,C,otto,deny,F", "@office,grant,C", "otto"),
        ("anna,grant,C,otto,deny,F", "anna,grant,C", ""),
        ("@office,grant,C,otto,deny,F", "@office,grant,C,otto,grant,R", ""),
    ],
    ("File Share", "Settings"): [
        ("invalid users = otto anna", "invalid users = anna", "otto"),
        ("read list = otto", "read list =", "otto"),
        ("read list = otto", "read only = yes", ""),
        ("oplocks = no", "hosts allow = a, hosts deny = b", "neither list"),
    ],
    ("File Server", "Settings"): [
        ("hosts deny = pc1 pc2", "deny hosts = pc2", "pc1"),
        ("hosts allow = 192.0.2. EXCEPT pc1", "hosts allow = 192.0.2.", "pc1"),
        ("hosts allow = pc1", "hosts allow = pc1, hosts deny = ALL", ""),
    ],
    ("NFS Share", "Access"): NFS_LIFTS,
    ("NFS Share", "ShareAccess"): [
        ("a pc1(ro) *(rw)", "a *(rw)", "pc1"),
        ("a *.lab(ro)", "a 192.0.2.0/24(rw) *.lab(ro)", "*.lab"),
    ],
    ("Kernel NFS Share", "Access"): NFS_LIFTS[1:],
    ("Kernel NFS Share", "Clients"): [("pc1(all_squash) *(ro)", "*(ro)", "pc1")],
    ("Print Spooler", "Clients"): [("192.0.2.7,192.0.2.8", "192.0.2.7", "")],
    ("PostgreSQL Copy", "Access"): [
        ("host all bob all reject,host all eve all reject", "host all eve all reject", "host all bob all"),
        ("hostssl all bob all cert", "", "hostssl all bob all"),
        ("host all bob all reject", "host all bob all md5", ""),
        ("", "host all bob 192.0.2.0/24 md5", "pg_hba.conf"),
    ],
}
"""For each list: an old value, a new one, and whom the warning names, if there is one."""
FORGOTTEN = {
    ("File Share", "Security"): ("@office,grant,C,otto,deny,F", "@office,grant,C,anna,grant,R", "otto"),
    ("File Share", "Settings"): ("invalid users = otto", "invalid users = anna", "otto"),
    ("File Server", "Settings"): ("hosts deny = pc1", "hosts deny = pc2", "pc1"),
    ("NFS Share", "Access"): ("pc1,deny,F,Everyone,grant,C", "pc2,deny,F,Everyone,grant,C", "pc1"),
    ("NFS Share", "ShareAccess"): ("a pc1(ro) *(rw)", "a pc2(ro) *(rw)", "pc1"),
    ("Kernel NFS Share", "Access"): ("pc1,grant,R,Everyone,grant,C", "pc2,grant,R,Everyone,grant,C", "pc1"),
    ("Kernel NFS Share", "Clients"): ("pc1(ro) *(rw)", "pc2(ro) *(rw)", "pc1"),
    ("Print Spooler", "Clients"): None,
    ("PostgreSQL Copy", "Access"): ("host all bob all reject", "host all eve all reject", "host all bob all"),
}
"""For each list that can restrict: an old value, a new one that was meant to add to it, and who would gain."""


def create(cluster, type_name, values=""):
    given = f"{REQUIRED.get(type_name, '')} {values}"
    cluster(f"res R /create /group:WEB '/type:{type_name}' /priv {given}")


def test_every_access_list_is_covered():
    declared = {
        (info.name, known.name)
        for info in built_in_declarations()
        for known in info.private
        if known.kind != "D" and re.search("Access|Clients|Security$|Allow|Users|Acl|Permission", known.name)
    }
    assert declared == {key for key in LISTS if key[1] != "Settings"}


@pytest.mark.parametrize(("type_name", "name"), LISTS)
def test_a_list_widens_only_to_those_whom_it_names(cluster, type_name, name):
    narrow, wide, mistakes = LISTS[type_name, name]
    create(cluster, type_name, f"'{name}={narrow}'")
    file = cluster.file(f"groups: {{WEB: {{Resources: {{R: {{Parameters: {{{name}: null}}}}}}}}}}")
    typed = [f"res R /priv '{name}={value}'" for value in ("", " ", ",", *mistakes)]

    for line in (*typed, f"res R /priv {name} /usedefault", f"/apply:{file} /yes"):
        assert name in cluster(line, status=87)
    cluster(f"res R /priv '{name}={wide}'")


def test_an_export_does_not_fall_back_to_a_general_list(cluster):
    create(cluster, "NFS Share", "'ShareAccess=a 192.0.2.7(rw)'")
    assert "every client could write to /b" in cluster("res R /priv FurtherShares=b=b", status=87)
    cluster("res R /priv FurtherShares=b=b Access=192.0.2.0/24,grant,C")
    assert "/a would admit the clients of Access" in cluster("res R /priv ShareAccess=", status=87)
    cluster("res R /priv ShareAccess= Access=Everyone,grant,C")


def test_a_misspelt_role_is_refused(cluster):
    assert "read-only" in cluster("admincert anna /role:reader", status=87)


@pytest.mark.parametrize(
    ("edits", "expected"),
    [
        ("anna,grant,f otto,grant,r ANNA,grant,r", "otto,grant,R,anna,grant,F"),
        ("Everyone,grant,c,otto,deny,f Everyone,set,r", "otto,deny,F,Everyone,grant,R"),
        ("otto,deny,c otto,revoke", "Everyone,grant,C,otto,deny,F"),
        ("otto,deny,f Everyone,revoke,otto,set,r", "otto,grant,R"),
        ("Everyone,revoke @office,grant,c", "@office,grant,C"),
        ("otto,deny,f otto,set,r", "Everyone,grant,C,otto,grant,R"),
        ("otto,deny,f otto,set,c,eve,deny,f", "Everyone,grant,C,otto,grant,C,eve,deny,F"),
        ("anna,grant,f anna,revoke,f", "nobody,grant,R,nobody,deny,F"),
        ("Everyone,revoke otto,deny,f anna,grant,r", "otto,deny,F,anna,grant,R"),
    ],
)
def test_the_format_security_edits_the_stored_list(cluster, edits, expected):
    create(cluster, "File Share")
    output = cluster(*(f"res R /priv security={edit}:security" for edit in edits.split()))

    assert expected == ",".join(cluster.resource("R").private["Security"]) and expected in output


def test_the_unspecified_address_is_neither_imported_nor_given_to_ganesha():
    plan = planned("/srv/x 0.0.0.0(ro) 10.0.0.0/8(rw)\n/srv/y 0.0.0.0/32(rw)\n")
    (stored,) = access.from_exports("0.0.0.0(rw)", ("sys",))

    assert of_type(plan, "NFS Share")[0]["ShareAccess"] == ["/srv/x 10.0.0.0/8(rw)"] and plan.untranslated
    assert not ganesha_conf._clients("192.0.2.1", stored)


@pytest.mark.parametrize("line", ["wirteable = no", "available = no"])
def test_a_home_directory_does_not_replace_a_share_that_is_left_out(line):
    plan = planned(f"[homes]\nvalid users = %S\ninvalid users = root\n[anna]\npath = /home/anna\n{line}\n")
    (homes,) = of_type(plan, "File Share")

    assert 'invalid users = "anna", root' in homes["Settings"]


@pytest.mark.parametrize(("type_name", "name"), LISTS)
def test_a_lifted_restriction_is_named(cluster, type_name, name):
    for old, new, who in LIFTS[type_name, name]:
        create(cluster, type_name, f"'{name}={old}'")
        output = " ".join(cluster(f"res R /priv '{name}={new}'").split())
        warning = output.partition(f"Property {name} of resource 'R'")[2]

        assert who in warning if who else not warning, (old, new)
        cluster("res R /delete")


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ("read list = otto", "create mask = 0660", "otto would"),
        ("valid users = @office, invalid users = otto", "valid users = @office", "otto would"),
        ("valid users = anna, read only = yes", "valid users = anna", "anna could write"),
        ("hosts deny = pc1", "oplocks = no", "pc1 could connect"),
        ("hosts allow = pc1", "hosts allow = pc1, hosts deny = pc2", "neither list"),
        ("hosts allow = pc1", "hosts allow = 10.1.0.0/2", "0.0.0.0/2"),
    ],
)
def test_samba_settings_do_not_open_a_share_as_a_side_effect(cluster, old, new, reason):
    create(cluster, "File Share", f"'Settings={old}'")
    assert reason in " ".join(cluster(f"res R /priv 'Settings={new}'", status=87).split())


def test_the_hosts_that_a_server_denies_do_not_open_a_share():
    lines = share_lines({"Settings": ("hosts allow = pc1",)}, {"Settings": ("hosts deny = pc2",)}, bool)
    assert any(line.startswith("hosts deny = ALL") for line in lines)


def test_the_linux_style_takes_only_an_edit_for_the_format_security():
    edit, text = (Setting("").convert(word) for word in ("Security=otto,revoke:security", "A=b:security"))

    assert (("otto", "revoke"), "security") == (edit.parts, edit.format)
    assert ("b:security", None) == (text.text, text.format)


@pytest.mark.parametrize(("type_name", "name"), [key for key in LISTS if FORGOTTEN[key]])
def test_adding_an_entry_does_not_lift_the_restriction_of_another(cluster, type_name, name):
    old, new, who = FORGOTTEN[type_name, name]
    create(cluster, type_name, f"'{name}={old}'")

    assert who in " ".join(cluster(f"res R /priv '{name}={new}'", status=87).split())


def test_a_denial_cannot_be_listed_where_it_has_no_effect(cluster):
    create(cluster, "NFS Share", "Access=192.0.2.0/28,deny,F,192.0.2.0/24,grant,C")
    assert "192.0.2.0/28" in cluster("res R /priv Access=192.0.2.0/24,grant,C,192.0.2.0/28,deny,F", status=87)


@pytest.mark.parametrize(
    ("rules", "warns"),
    [
        ("host all all all reject", True),
        ("local all all peer,host all all 0.0.0.0/0 reject,host a a all md5", True),
        ("host a a all md5,host all all all reject", False),
        ("hostnossl all all all reject", False),
    ],
)
def test_postgresql_rules_that_reject_every_client_cause_a_warning(cluster, rules, warns):
    create(cluster, "PostgreSQL Copy")
    assert warns == ("rejects every" in " ".join(cluster(f"res R /priv 'Access={rules}'").split()))


def test_postgresql_rules_that_reject_every_client_can_be_corrected(cluster):
    create(cluster, "PostgreSQL Copy", "'Access=host all all all reject'")

    refusal = " ".join(cluster("res R /priv 'Access=host a a all md5'", status=87).split())
    assert "end the list with 'host all all all reject'" in refusal
    assert "pg_hba.conf" in cluster("res R /priv Access=")
