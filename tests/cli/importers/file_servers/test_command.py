"""``cluster import`` with smb.conf and exports: the group that it creates or extends."""

import json

import pytest

from cluster_cli.lab.cluster import run_cli
from tests.cli.importers.file_servers.support import SAMPLES, planned, values_of
from tests.cli.importers.test_command import WEB, access, cluster  # noqa: F401

FILES = f"{SAMPLES}/nas.conf {SAMPLES}/office.exports"
NEW = "--address 10.77.0.50/24 --disk /dev/sdb"
SHARE = b"[more]\npath = /srv/more\n"


@pytest.fixture
def run(cluster):  # noqa: F811
    return cluster


def private(run, name):
    rows = json.loads(run(["--output=json", "resource", name, "/priv"]).stdout)
    return {each["name"]: tuple(each["value"]) if each["kind"] == "M" else each["value"] for each in rows}


@pytest.mark.parametrize(
    "line", [f"config import-from {FILES} {NEW}", f"import {FILES} /address:10.77.0.50/24 /disk:/dev/sdb /yes"]
)
def test_both_files_become_one_group_that_export_and_apply_keep(run, line, tmp_path):
    assert "translation is complete" in run(line).stdout
    run(f"config export {tmp_path}/files.yaml")
    assert 0 == run("group delete FILES --force").exit_code
    assert 0 == run(f"config apply {tmp_path}/files.yaml --force").exit_code

    for each in planned(SAMPLES / "nas.conf", SAMPLES / "office.exports").resources:
        expected = {name: value for name, value in values_of(each).items() if name in each.private}
        assert expected.items() <= private(run, each.name).items()
    assert "already exists" in "".join(((done := run(line)).stdout, done.stderr)) and done.exit_code
    assert "group and no address" in done.stdout + done.stderr


def test_a_preview_needs_no_cluster_and_no_options(tmp_path):
    data = json.loads(run_cli(tmp_path / "none", ["import", str(SAMPLES / "debian.conf")], as_data=True).stdout)

    assert (False, False, False) == (data["complete"], data["checked"], data["changed"])
    assert {"old": "/home", "new": "/srv/FILES/home"} in data["directories"]


def test_a_preview_without_a_cluster_names_a_command_that_works(tmp_path):
    file = str(SAMPLES / "debian.conf")
    assert "with /address:ADDRESS/PREFIX, /disk:DEVICE and /yes" in run_cli(tmp_path / "none", ["import", file]).stdout

    done = run_cli(tmp_path / "none", ["import", file, "/whatif"])
    assert "Without one, use: cluster import FILE" in done.stdout + done.stderr


@pytest.mark.parametrize(
    ("options", "text", "problem"),
    [
        ("", SHARE, "Give the address and the disk"),
        ("--address 10.77.0.50 --disk /dev/sdb", SHARE, "prefix length"),
        (f"{NEW} --mount srv", SHARE, "mount point"),
        (f"{NEW} --node NODE1", SHARE, "only to a keepalived.conf"),
        (NEW, WEB, "only to an smb.conf"),
        (f"{SAMPLES}/nas.conf {NEW}", WEB, "not an smb.conf or an exports file"),
        (f"{SAMPLES}/nas.conf {NEW}", SHARE, "both Samba configurations"),
        (NEW, SHARE + b"[printers]\n", "incomplete"),
    ],
)
def test_a_refusal_changes_nothing(run, access, options, text, problem):  # noqa: F811
    before, done = access.config(), run(f"config import-from - {options}", text)
    assert done.exit_code and problem in done.stderr and before.resources == access.config().resources


def test_shares_are_added_to_a_server_only_if_it_treats_them_alike(run):
    run("group F /create /template:file-server address=10.77.0.50/24 disk=/dev/sdb")
    line = "config import-from - --group f --force"

    assert "add 'hosts allow = 10.'" in run(line, b"[global]\nhosts allow = 10.\n" + SHARE).stdout
    assert "already has that share name" in run(line, b"[DATA]\npath = /x\n").stdout
    assert "translation is complete" in run(line, SHARE).stdout
    assert "F Server" in run(["resource", "F more", "/listdep"]).stdout

    run(["resource", "F Server", "/priv", "Settings=admin users = otto"])
    assert "remove 'admin users'" in run(line, b"[third]\npath = /x\n").stdout


def test_the_cluster_accepts_a_common_directory_and_guests_who_write(run, tmp_path):
    share = "[a]\npath = /a\nguest ok = yes\nread only = no\n"
    (tmp_path / "smb.conf").write_text(f"[global]\nmap to guest = Bad User\n{share}")
    (tmp_path / "exports").write_text("/a/b 10.77.0.0/24(rw)\n")

    assert 0 == run(f"config import-from {tmp_path}/smb.conf {tmp_path}/exports {NEW}").exit_code
    assert ("Everyone", "grant", "C") == private(run, "FILES a")["Security"]
