"""The rules of a domain membership that need no domain controller."""

from dataclasses import replace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.resources.types.shares.domain import accounts, joining, keytab, membership
from clussvc.resources.types.shares.domain.membership import Membership
from clussvc.resources.types.shares.file_server import FileServer
from clussvc.resources.types.shares.values import domains
from tests.unit.groups.samples import cluster, group, resource
from tests.unit.state.hooks.samples import verdicts

JOINED = {"Domain": "ad.example.com", "ComputerName": "FS1"}
MEMBER = Membership(domain="ad.example.com", workgroup="AD", computer="FS1", mapping=domains.settings_of({}).mapping)


@pytest.mark.parametrize(
    ("values", "text"),
    [
        ({"Domain": "AD"}, "full DNS name"),
        ({"Domain": "ad.example.com\n[x]"}, "full DNS name"),
        ({"ComputerName": "A234567890123456"}, "can have 15"),
        ({"ComputerName": "fs1.ad"}, "without a domain"),
        ({"ComputerName": "FS*)(x"}, "without a domain"),
        ({"DomainControllers": ("dc1 %u",)}, "addresses or host names"),
        ({"IdMapping": "hash"}, "one of rid, ad"),
        ({"IdRange": "0-100"}, "first and the last ID"),
        ({"IdRange": "9-5"}, "first and the last ID"),
        ({"IdRange": "1000000-2000000"}, "overlaps"),
    ],
)
def test_bad_settings_are_refused(values, text):
    (problem,) = FileServer.check(values)
    assert text in problem


@pytest.mark.parametrize(
    ("changed", "allowed"),
    [
        ({"Domain": "AD.Example.com.", "ComputerName": "fs1"}, True),
        ({"OtherIdRange": "2000000-3999999"}, True),
        ({"IdRange": "1000001-1999999"}, False),
        ({"IdRange": "1000000-1500000"}, False),
        ({"OtherIdRange": "3000-7999"}, False),
        ({"IdMapping": "ad"}, False),
        ({"ComputerName": "FS2"}, False),
        ({"Domain": "other.example.com"}, False),
    ],
)
def test_only_changes_that_keep_the_account_and_its_ids_are_allowed(changed, allowed):
    assert allowed != bool(list(membership.conflicts(MEMBER, domains.settings_of(JOINED | changed))))


def test_another_domain_does_not_silently_inherit_the_files(tmp_path):
    other = domains.settings_of(JOINED | {"Domain": "other.example.com"})
    MEMBER.save(tmp_path)
    with pytest.raises(ClusterError, match="leave"):
        joining.planned(tmp_path, other, remap_ids=True)

    replace(MEMBER, joined=False).save(tmp_path)
    with pytest.raises(ClusterError, match="--remap-ids"):
        joining.planned(tmp_path, other, remap_ids=False)
    assert joining.planned(tmp_path, other, remap_ids=True).domain == other.domain


def test_settings_cannot_replace_the_id_mapping():
    settings = ("Idmap Config ad:range = 1-2", "idmap config OTHER : range = 3-4")
    assert len(list(membership.overriding_settings({"Settings": settings}, "AD"))) == 1


def test_a_joined_server_knows_only_local_files_and_its_domain(tmp_path):
    (tmp_path / "passwd").write_text("otto:x:2002:2000::/:/bin/false\n")
    (tmp_path / "group").write_text("office:x:2000:\n")
    fields = "otto,grant,C,@office,grant,R,@AD\\staff,grant,C,@contractors,deny,F"

    (problem,) = accounts.invisible_accounts({"Security": tuple(fields.split(","))}, tmp_path)

    assert problem.startswith("contractors is not in") and "write @DOMAIN\\contractors" in problem


def test_a_range_with_local_ids_gets_a_note(tmp_path):
    (tmp_path / "passwd").write_text("otto:x:2002:2000::/:/bin/false\nnobody:x:65534:65534::/:/bin/false\n")
    (tmp_path / "group").write_text("office:x:2000:\n+\n")

    def notes(ids):
        return list(joining.id_conflicts(domains.settings_of({"IdRange": ids}).mapping, tmp_path))

    assert "such as otto, office." in notes("1000-5000")[0]
    assert notes("10000-999999") == []


def test_local_names_on_a_joined_server_get_a_note():
    def notes(fields, server=JOINED, depends_on=()):
        config = cluster(
            group("FILES", 1),
            resource("server", "FILES", type="File Server", private=server),
            resource("disk", "FILES"),
        )
        private = {"Security": tuple(fields.split(","))}
        share = resource("team", "FILES", type="File Share", private=private, depends_on=depends_on)
        return [verdict.text for verdict in verdicts(config, share, "Security") if verdict.kind == "note"]

    fields = "Everyone,grant,R,anna@ad.example.com,grant,C,@staff,deny,F"
    (note,) = notes(fields)

    assert "write DOMAIN\\anna, @DOMAIN\\staff," in note
    assert notes(fields, depends_on=("server",)) == [note]
    assert notes(fields, depends_on=("disk",)) == notes(fields, server={}) == []
    assert notes("Everyone,grant,R,@AD\\staff,deny,F") == []


@pytest.mark.parametrize(
    ("server", "old", "new", "is_risky"),
    [
        (JOINED, "", "@staff,deny,F", True),
        (JOINED, "@staff,grant,R", "@staff,deny,F", True),
        (JOINED, "@staff,deny,F", "@staff,deny,F,otto,grant,R", False),
        (JOINED, "", "@AD\\staff,deny,F", False),
        (JOINED, "", "nobody,grant,R,nobody,deny,F", False),
        ({}, "", "@staff,deny,F", False),
    ],
)
def test_a_new_deny_entry_without_a_domain_is_a_risk(server, old, new, is_risky):
    def share(entries):
        fields = f"Everyone,grant,C,{entries}".strip(",").split(",")
        return resource("team", "FILES", type="File Share", private={"Security": tuple(fields)})

    config = cluster(group("FILES", 1), resource("server", "FILES", type="File Server", private=server), share(old))
    risks = [verdict.risk_kind for verdict in verdicts(config, share(new), "Security") if verdict.kind == "risk"]

    assert ["widens-access"] * is_risky == risks


def password(name: str, byte: str, indent: str = "    ") -> str:
    row = " ".join([byte] * 8)
    return (
        f"{indent}{name} : *\n{indent}    cleartext_blob : DATA_BLOB length=16\n"
        f"[0000] {row}   {row}   ........ ........\n"
        f"{indent}        keytype : 0x00000012 (18)\n{indent}        value : DATA_BLOB length=32\n"
        f"[0000] {row}   {row}   AA AA .. ........\n[0010] {row}   {row}   ........ ........\n"
    )


def test_the_keys_of_an_unfinished_change_are_not_current():
    dump = (
        "    password_changes : 0x000000000000000a (10)\n    next_change : *\n"
        + password("password", "03", " " * 8)
        + password("password", "02")
        + password("old_password", "01")
        + "    older_password : NULL\n"
    )

    secrets = keytab.parse_secrets(dump)

    assert (secrets.changes, secrets.unfinished) == (10, True)
    assert secrets.keys == (((18, b"\2" * 32),), ((18, b"\1" * 32),))
    assert "\\x02" not in repr(secrets)
    assert keytab.parse_secrets("Unable to fetch the information") is None
