"""Translation of /etc/exports."""

import pytest

from tests.cli.importers.file_servers.support import SAMPLES, of_type, planned


def server(plan):
    return next(iter(of_type(plan, "NFS Share")), {})


def test_clients_keep_their_paths_rights_and_precedence():
    plan = planned(SAMPLES / "office.exports")

    squashed = "all_squash,anonuid=2001,anongid=2000"
    assert {
        "ShareName": "/srv/nfs/projects",
        "Path": "srv/nfs/projects",
        "FurtherShares": ["/srv/nfs/builds=srv/nfs/builds", "/srv/nfs/drop=srv/nfs/drop"],
        "ShareAccess": [
            "/srv/nfs/projects 10.77.0.9(rw,no_root_squash) 10.77.0.0/24(rw) 10.77.2.0/24(ro) *(ro)",
            "/srv/nfs/builds 10.77.1.7(ro,insecure) 10.77.0.0/24(rw,insecure)",
            f"/srv/nfs/drop *.example.com(rw,{squashed}) @staff(ro,{squashed})",
        ],
        "Versions": ["3", "4"],
    } == server(plan)
    assert not plan.untranslated and "line 2: async is not needed" in plan.findings.notes[0]


@pytest.mark.parametrize(
    ("clients", "kept", "reason"),
    [
        ("a (rw)", "a(ro)", "remove the space after a"),
        ("a(rw) 10.0.0.*(rw)", "a(rw)", "write a network"),
        ("10.0.0.*(rw) *(ro)", "*(ro)", "write a network"),
        ("10.0.0.*(ro) *(rw)", None, "would get the rights of others"),
        ("10.0.0.0/0.0.0.255(rw) *(ro)", "*(ro)", "not an address or a network"),
        ("everyone(rw)", None, "all hosts"),
        ("a(rw,subtree_check) *(ro)", None, "would get the rights of others"),
        ("a(rw) b(xprtsec=mtls)", "a(rw)", "TLS"),
        ("*.lab.example.com(ro) *(rw)", None, "cannot be looked up"),
        ("a(sec=krb5p,rw,sec=sys,ro)", "a(ro,sec=krb5p:sys)", "cannot differ between flavors"),
        ("a(rw) gss/krb5(rw)", "a(rw)", "sec=krb5"),
        ("a(rw, async)", None, "without spaces"),
        ("-maproot=root a", None, "not an option"),
        ("2001:db8::/64(rw)", "2001:db8::/64(rw)", "has an IPv4 address"),
    ],
)
def test_what_cannot_be_kept_is_reported_and_opens_nothing(clients, kept, reason):
    plan = planned(f"# A comment.\n/data {clients}\n")

    assert (kept and [f"/data {kept}"]) == server(plan).get("ShareAccess")
    assert plan.untranslated[0].startswith("standard input, line 2: ") and reason in plan.untranslated[0]


def test_lines_after_an_error_were_never_exported():
    plan = planned("/a *\n/b *(rw,bogus)\n/c *\n")
    assert ["/a *(ro)"] == server(plan)["ShareAccess"] and "stops at the error in line 2" in plan.untranslated[1]


def test_a_root_keeps_the_paths_of_version_4():
    plan = planned("/export *(ro,fsid=0)\n/export/home *(rw,nohide)\n/opt *(ro)\n")

    assert ("/", "export", ["/home=export/home"]) == tuple(
        map(server(plan).get, ("ShareName", "Path", "FurtherShares"))
    )
    assert "outside the root" in plan.untranslated[0] and "clients of version 3" in plan.untranslated[1]

    plan = planned("/export *(rw,fsid=0)\n/export/home *(ro)\n")
    assert ["4"] == server(plan)["Versions"] and "fsid=0" not in "".join(plan.untranslated)


def test_version_3_is_off_if_it_leads_into_a_stricter_export():
    assert ["4"] == server(planned("/a *(ro)\n/a/b 10.0.0.1(rw)\n"))["Versions"]
    assert ["3", "4"] == server(planned("/a *(ro)\n/a/b *(rw)\n"))["Versions"]


def test_an_export_that_is_left_out_is_not_served_through_its_parent():
    plan = planned("/a *(rw)\n/a/b *(ro,subtree_check)\n/ab *(ro)\n")
    assert ["/ab *(ro)"] == server(plan)["ShareAccess"] and "would reach /a/b" in plan.untranslated[-1]


def test_exports_d_is_read_once_and_in_order(tmp_path):
    (tmp_path / "exports").write_text("# Nothing here.\n")
    (tmp_path / "exports.d").mkdir()
    for name, text in (
        ("10.exports", "/a b(rw)"),
        ("9.exports", "/a b(ro)"),
        (".x.exports", "/x *"),
        ("y.bak", "/y *"),
    ):
        (tmp_path / "exports.d" / name).write_text(text)

    plan = planned(tmp_path / "exports", tmp_path / "exports.d/9.exports")

    assert ["/a b(ro)"] == server(plan)["ShareAccess"]
    assert 1 == sum("already a client" in each for each in plan.findings.notes)


def test_a_directory_that_is_also_shared_over_smb_is_not_cached():
    shares = "[a]\npath = /data/a\nread only = no\noplocks = yes\n[b]\npath = /b\nread only = no\n[c]\npath = /c\n"
    plan = planned(shares, "/data *(rw)\n/b/inner *(ro)\n/c *(rw)\n/d *(rw)\n")

    assert [["oplocks = no"], None, ["oplocks = no"]] == [
        share.get("Settings") for share in of_type(plan, "File Share")
    ]
    assert ["/data:Attr_Expiration_Time=0", "/b/inner:Attr_Expiration_Time=0"] == server(plan)["ShareSettings"]
    assert ["MDCACHE.Dir_Chunk=0"] == server(plan)["Settings"]
    assert any("also shared over SMB" in each for each in plan.findings.notes)


def test_a_path_whose_octal_escapes_are_not_utf_8_is_left_out():
    (problem,) = planned("/srv/b\\374ro 192.0.2.0/24(ro)\n").untranslated

    assert "convmv" in problem
