"""The rules for the features and Settings of File Servers and File Shares, and the lines that result."""

from __future__ import annotations

import pytest

from clussvc.admin.list_values import items_of
from clussvc.resources.types.shares import smb_conf
from clussvc.resources.types.shares.file_share import FileShare
from clussvc.resources.types.shares.smb_options import checks, lines
from clussvc.resources.types.shares.smb_options.properties import server_problems, share_problems
from clussvc.resources.types.shares.values.samba_settings import by_key, refusal


def generated(share, server=None, installed=True):
    return by_key(lines.share_lines(share, server or {}, lambda _: installed))


@pytest.mark.parametrize("scope", ["server", "share"])
@pytest.mark.parametrize(
    ("name", "value", "remedy"),
    [
        ("Inter  faces", "eth0", "dependencies"),
        ("LOCKDIR", "/x", "StateFolder"),
        ("root", "/x", "StateFolder"),
        ("direc\ttory", "/x", "Path"),
        ("include", "/x", "lines themselves"),
        ("public", "yes", "Guest"),
        ("smb encrypt", "off", "EncryptData"),
        ("SyncOps : disable", "yes", "WriteThrough"),
        ("idmap config*:range", "1-2", "IdRange"),
        ("protocol", "NT1", "SMB2"),
        ("vfs object", "recycle,xattr_tdb", "device number"),
        ("vfs objects", "/tmp/own.so", "names"),
        ("veto files", "/a/\\ ", "one line"),
        ("veto files", "/a/\npath = /", "one line"),
        ("[other] path", "/", "without sections"),
        ("; path", "/", "without sections"),
    ],
)
def test_controlled_settings_are_refused_in_every_spelling(name, value, remedy, scope):
    assert remedy in refusal(name, value, scope)


def test_no_setting_can_replace_a_line_by_which_the_cluster_runs_the_server():
    text = smb_conf.global_section("name", ["192.0.2.1"], 445, "/state", "/run")
    allowed = [key for key in by_key(text.splitlines()[1:]) if not refusal(key, "1", "server")]
    assert ["maxlogsize"] == allowed


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        ({"Settings": ("Writable = yes",), "Security": ("anna", "grant", "R")}, "would replace a part of Security"),
        ({"Settings": ("write list = anna",)}, "add 'read only = yes'"),
        ({"Settings": ("read only = yes", "write ok = yes")}, "given twice"),
        ({"Settings": ("smb encrypt = desired",), "EncryptData": 1}, "would cancel EncryptData"),
        ({"Settings": ("nt acl support = Off",), "WindowsAcls": 1}, "would cancel WindowsAcls"),
        ({"Settings": ("fruit:aapl = no",)}, "Settings of a File Server"),
        ({"Settings": ("[other]",)}, "item 1 is not a parameter"),
        ({"Guest": 1, "EncryptData": 1}, "exclude each other"),
        ({"Guest": 1, "Security": ("anna", "grant", "C")}, "add Everyone,grant,R"),
    ],
)
def test_a_share_refuses_combinations_that_would_silently_not_work(values, problem):
    assert problem in "".join(share_problems(values))


def test_access_lists_belong_to_shares():
    values = {"Settings": ("valid users = anna, otto", "read only = yes", "write list = anna")}
    assert [] == list(share_problems(values))
    assert 3 == len(list(server_problems(values)))


def test_a_server_cannot_cancel_a_feature_of_a_share():
    assert "would cancel Streams" in checks.conflicts_with_server({"Streams": 1}, {"Settings": ("ea support = no",)})[0]
    assert [] == checks.conflicts_with_server({"EncryptData": 1}, {"Settings": ("smb encrypt = desired",)})


def test_problems_do_not_quote_values():
    assert "s3cret" not in "".join(share_problems({"Settings": ("s3cret", "path = s3cret", "exec = a s3cret\\")}))


def test_modules_are_merged_in_order():
    share = {"WindowsAcls": 1, "ShadowCopies": 1, "Settings": ("vfs objects = recycle, streams_xattr",)}
    server = {"MacClients": 1, "Settings": ("vfs objects = full_audit",)}
    expected = "catia fruit streams_xattr shadow_copy2 acl_xattr syncops full_audit recycle"
    assert expected == generated(share, server)["vfsobjects"]


def test_writing_through_is_the_default_and_starts_without_its_module():
    def sync(values, installed=True):
        found = generated(values, installed=installed)
        return found["syncalways"], found["vfsobjects"]

    assert ("yes", "syncops") == sync({}) == sync({"WriteThrough": 1})
    assert ("yes", "") == sync({}, installed=False)
    assert ("no", "") == sync({"WriteThrough": 0})


def test_a_servers_setting_replaces_the_clusters_choice_for_a_share():
    assert "fruit:encoding" in generated({"MacClients": 1})
    assert "fruit:encoding" not in generated({"MacClients": 1}, {"Settings": ("Fruit:Encoding = private",)})


@pytest.mark.parametrize(
    ("share", "expected"),
    [
        ({"MacClients": 1, "Remark": "guest ok = yes"}, {}),
        ({"Guest": 1}, {"maptoguest": "Bad User"}),
        ({"MacClients": 1, "WindowsAcls": 1}, {"fruit:nfs_aces": "no"}),
    ],
)
def test_global_switches_follow_from_the_shares(share, expected):
    section = smb_conf.section("data", "/srv", share, lines.share_lines(share, {}, lambda _: True))
    assert expected == by_key(lines.server_text({}, [section]).splitlines())


def test_only_changes_of_parameters_that_are_read_at_the_start_need_a_restart():
    old = {"Settings": ("workgroup = A", "deadtime = 1")}
    assert [] == lines.needing_restart(old, {"Settings": ("Work Group=A", "deadtime = 2")})
    assert ["workgroup"] == lines.needing_restart(old, {})


def test_commas_stay_inside_a_setting():
    text = "valid users = anna, @office, fruit:time machine = yes,vfs objects = a, b"
    expected = ("valid users = anna, @office", "fruit:time machine = yes", "vfs objects = a, b")
    assert expected == items_of(
        FileShare.info.property_named("Settings"), text, tuple(each.strip() for each in text.split(","))
    )


def test_only_a_share_that_was_stored_without_write_through_tolerates_a_missing_module(monkeypatch):
    monkeypatch.setattr(checks.shutil, "which", lambda program: program)
    monkeypatch.setattr(checks, "is_installed", lambda _: False)

    def outcome(values):
        return len(checks.missing_modules(values, checks.is_installed)), len(FileShare.node_warnings(values))

    assert [(1, 0), (0, 1), (0, 0)] == [*map(outcome, ({"WriteThrough": 1}, {}, {"WriteThrough": 0}))]
