"""Translation of smb.conf."""

import pytest

from cluster_cli.importers.file_servers import format_of
from cluster_cli.importers.file_servers.sources import Source
from tests.cli.importers.file_servers.support import SAMPLES, of_type, planned

SHARE = "[data]\npath = /srv/data\n"
OTHER = "[other]\npath = /srv/other\n"
MEMBER = "[global]\nsecurity = ads\nrealm = AD.EXAMPLE.COM\nworkgroup = AD\nidmap config * : range = 3000-7999\n"


def shares(plan):
    return {each["ShareName"]: each for each in of_type(plan, "File Share")}


def test_the_defaults_of_debian_lose_only_the_printers():
    plan = planned(SAMPLES / "debian.conf")

    assert [
        {"Settings": ["workgroup = WORKGROUP", "obey pam restrictions = yes", "map to guest = bad user"]}
    ] == of_type(plan, "File Server")
    homes, office, public = shares(plan).values()
    assert ("home", "1") == (homes["Path"], homes["ShareSubDirs"])
    assert {"read only = yes", "valid users = %S", "browseable = no"} <= {*homes["Settings"]}
    assert "@office,grant,C,otto,grant,R" == ",".join(office["Security"])
    assert ("1", ["Everyone", "grant", "R"]) == (public["Guest"], public["Security"])
    assert ["line 27: [printers]", "line 32: [print$]"] == [x.split(", ")[1][:-12] for x in plan.untranslated]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("newline", ["\r\n", "\r"])
def test_encodings_and_line_ends(encoding, newline, tmp_path):
    (tmp_path / "saved.txt").write_text((SAMPLES / "debian.conf").read_text(), encoding, newline=newline)
    assert planned(SAMPLES / "debian.conf").resources == planned(tmp_path / "saved.txt").resources


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("valid user = anna", "did you mean 'valid users'"),
        ("only user = yes", "not a parameter"),
        ("read only = yes # always", "write yes or no alone"),
        ("path = /srv/%U", "has a variable"),
        ("path = /srv/../etc", "not a plain absolute path"),
        ("path = /", "root directory"),
        ("path = /.samba/private", "passwords"),
        ("invalid users = OLDFS\\otto", "old server's name"),
        ("vfs objects = acl_tdb", "device number"),
        ("vfs objects = ceph", "not a local one"),
        ("available = no", "not available"),
        ("copy = later", "earlier share"),
        ("msdfs proxy = \\fs\\x", "DFS proxy"),
        ("smb encrypt = always", "Samba refuses"),
    ],
)
def test_a_share_that_cannot_keep_its_meaning_is_left_out(line, reason):
    plan = planned(f"{SHARE}{line}\n{OTHER}")

    (problem,) = plan.untranslated
    assert problem.startswith("standard input, line 3: [data] is left out") and reason in problem
    assert (["other"], ["/srv/other"]) == ([*shares(plan)], [*plan.directories.used])


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("include = /etc/samba/smb.conf.%m", "depends on the connection"),
        ("include = /nonexistent/shares.conf", "cannot be read"),
        ("include = /dev/zero", "not a regular file"),
        ("include = registry", "net conf list"),
        ("config backend = registry", "net conf list"),
        ("server role = active directory domain controller", "domain controller"),
        ("domain logons = yes", "domain controller"),
        ("security = share", "Samba 4 has no"),
        ("security = domain", "only Active Directory"),
        ("root = /jail", "chroot"),
        ("host allow = 10.", "did you mean 'hosts allow'"),
        ("[broken", "brackets"),
    ],
)
def test_what_may_restrict_any_share_stops_the_import(line, reason):
    plan = planned(f"[global]\n{line}\n{SHARE}")

    assert not plan.resources
    assert plan.untranslated[0].startswith("standard input, line 2: no share") and reason in plan.untranslated[0]


@pytest.mark.parametrize(
    "line",
    [
        "clustering = yes",
        "registry shares = yes",
        "passdb backend = ldapsam",
        "max protocol = NT1",
        "nas model = 7",
        "x",
    ],
)
def test_what_restricts_no_share_is_only_reported(line):
    plan = planned(f"[global]\n{line}\n{SHARE}")

    assert ["standard input, line 2"] == [each.partition(":")[0] for each in plan.untranslated]
    assert ([{}], ["data"]) == (of_type(plan, "File Server"), [*shares(plan)])


def test_includes_are_read_from_the_copy(tmp_path):
    (samba := tmp_path / "etc/samba").mkdir(parents=True)
    (samba / "smb.conf").write_text(f"{SHARE}include = /etc/samba/a.conf\nvalid users = otto\n")
    (samba / "a.conf").write_text("valid users = anna\ninclude = /etc/b.conf\n")
    (tmp_path / "etc/b.conf").write_text(OTHER)

    assert ["anna", "otto"] == [each["Security"][0] for each in shares(planned(samba / "smb.conf")).values()]

    (tmp_path / "etc/b.conf").write_text("include = /etc/samba/a.conf\n")
    assert "b.conf, line 1: no share is imported" in planned(samba / "smb.conf").untranslated[0]


def test_a_domain_member_keeps_its_ids():
    plan = planned(SAMPLES / "member.conf")

    (server,) = of_type(plan, "File Server")
    assert "idmap config OFFICE : schema_mode = rfc2307" in server.pop("Settings")
    mapping = {"IdMapping": "ad", "IdRange": "10000-999999", "OtherIdRange": "3000-7999"}
    assert {"Domain": "ad.example.com", "ComputerName": "FS1", **mapping} == server
    assert "cluster file-server join 'FILES Server'" in plan.later_steps[0] and not plan.untranslated
    assert plan.later_steps[0].endswith("--reuse-account") and "join" not in "".join(plan.steps)


def test_notes_are_in_line_order_and_aliases_get_a_remedy():
    notes = planned(f"[global]\nnetbios aliases = files old\nprinting = bsd\nlog file = /x\n{SHARE}").findings.notes

    assert ["line 2", "line 3", "line 4"] == [each.split(": ")[0].split(", ")[1] for each in notes]
    assert "Aliases=files,old" in notes[0]


@pytest.mark.parametrize("is_imported", [True, False])
def test_the_guest_mapping_is_kept_and_explained_only_for_an_imported_share(is_imported):
    plan = planned(f"{SHARE}[scan]\npath = /scan\nguest ok = yes\n{'' if is_imported else 'available = no'}")

    assert is_imported == ("map to guest = Never" in of_type(plan, "File Server")[0].get("Settings", ()))
    assert is_imported == any("'map to guest = Never' keeps" in each for each in plan.findings.notes)


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ("", ("tdb", "3000-7999")),
        ("idmap config * : backend = autorid", ("autorid", "3000-7999")),
        ("IDMAP CONFIG ad:backend=rid\nidmap config AD : range = 10000-19999", ("rid", "10000-19999")),
        ("idmap config AD : backend = rid", None),
        ("idmap config AD : backend = sss\nidmap config AD : range = 10000-19999", None),
        ("idmap config AD : backend = rid\nidmap config AD : range = 5000-19999", None),
    ],
)
def test_id_mappings_are_kept_or_refused(lines, expected):
    servers = of_type(planned(f"{MEMBER}{lines}\n{SHARE}"), "File Server")
    assert expected == next(((each["IdMapping"], each["IdRange"]) for each in servers), None)


def test_another_separator_still_denies():
    plan = planned(f'{MEMBER}winbind separator = +\n{SHARE}invalid users = AD+otto +"AD+Temp Staff" root\n')
    assert ["Everyone", "AD\\otto", "@AD\\Temp Staff", "root"] == shares(plan)["data"]["Security"][::3]


@pytest.mark.parametrize(
    ("lines", "is_imported"),
    [
        ("read list = @AD\\temps", False),
        ("winbind use default domain = yes\ninvalid users = otto", False),
        ("winbind use default domain = yes\ninvalid users = root\nvalid users = anna", True),
        ("read list = otto S-1-5-21-1-2-3-1104", True),
    ],
)
def test_a_denial_must_not_depend_on_a_domain_controller(lines, is_imported):
    plan = planned(f"{MEMBER}{lines}\n{SHARE}")
    assert is_imported == bool(plan.resources) != any("write its SID" in each for each in plan.untranslated)


def test_lost_restrictions_of_ipc_are_reported():
    assert "listing shares" in planned(f"[IPC$]\nhosts allow = 10.\n{SHARE}").untranslated[0]


def test_homes_are_open_only_to_their_owners():
    plan = planned("[homes]\npath = /data/users/%S\nguest ok = yes\nwritable = yes\n")

    (homes,) = shares(plan).values()
    assert "data/users" == homes["Path"] and "Guest" not in homes and "valid users = %S" in homes["Settings"]
    assert "only to its owner" in plan.untranslated[0]
    assert not planned("[homes]\nvalid users = @staff\n").resources


def test_directories_below_the_mount_point_stay_and_others_cannot_move_into_them():
    plan = planned(f"[data]\npath = /srv\n{OTHER}[home]\npath = /home\n", mount_point="/srv")

    assert {"data": ".", "other": "other"} == {name: each["Path"] for name, each in shares(plan).items()}
    assert "overlaps with the shared /srv" in plan.untranslated[0]
    assert not planned("[data]\npath = /srv\nforce user = root\n", mount_point="/srv").resources


@pytest.mark.parametrize(
    "text",
    [
        "/usr/sbin/pcs resource create a Dummy\n",
        "/bin/true\npcs resource create a Dummy\n",
        "[root@a ~]# pcs resource create a Dummy \\\npath=/x\n",
        "global_defs {\n}\n",
        "<cib/>",
        "",
    ],
)
def test_other_formats_are_not_mistaken_for_these(text):
    assert format_of(Source(text=text)) is None


def test_the_note_on_homes_names_the_path_that_users_open():
    notes = planned("[homes]\nvalid users = %S\n").findings.notes
    assert any(each.endswith(r"as \\SERVER\USER, which is not listed") for each in notes)
