"""Differential tests: the servers' own tools read the original files, and the translation must mean the same."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from cluster_cli.importers.file_servers.samba import parameters
from tests.cli.importers.file_servers import generated
from tests.cli.importers.file_servers.support import SAMPLES, compare_with_exportfs, compare_with_samba, run_exportfs

pytestmark = [pytest.mark.suite("services"), pytest.mark.slow]
needs_testparm = pytest.mark.skipif(shutil.which("testparm") is None, reason="needs the package samba")
needs_exportfs = pytest.mark.skipif(
    os.geteuid() != 0 or shutil.which("exportfs") is None or not Path("/etc/exports").exists(),
    reason="needs root and the package nfs-kernel-server",
)


def compare_generated_smb_confs(seeds, directory):
    compared = 0
    for seed in seeds:
        (file := directory / f"{seed}.conf").write_bytes(generated.smb_conf(seed).encode())
        compared += compare_with_samba(file, directory)
    assert compared >= len(seeds)


def compare_generated_exports(seeds, directory):
    files = [Path(shutil.copy(SAMPLES / "office.exports", directory)), *(directory / f"{x}.exports" for x in seeds)]
    for seed, file in zip(seeds, files[1:], strict=True):
        file.write_text(generated.exports(seed))
    run_exportfs(files)
    assert sum(map(compare_with_exportfs, files)) >= 2 * len(seeds)


@needs_testparm
@pytest.mark.parametrize("name", ["debian", "redhat", "nas", "member"])
def test_samba_reads_the_same_from_a_sample_and_its_translation(name, tmp_path):
    assert compare_with_samba(SAMPLES / f"{name}.conf", tmp_path) == (1 if name == "member" else 2)


@needs_testparm
def test_samba_reads_the_same_from_generated_files_and_their_translations(tmp_path):
    compare_generated_smb_confs(range(12), tmp_path)


@needs_testparm
def test_the_table_of_parameters_agrees_with_samba():
    listing = subprocess.run(["testparm", "--show-all-parameters"], capture_output=True, text=True, check=True).stdout
    for is_for_shares, part in zip((True, False), listing.split("[global]"), strict=True):
        for name, kind, rest in re.findall(r"^(.+?)=P_(\w+)(.*)", part, re.MULTILINE):
            if found := parameters.find(name):  # A later Samba may have more, which the import reports.
                is_boolean = "BOOL" in kind and name != "debug syslog format"  # It has more values in Samba 4.22.
                assert (is_for_shares, is_boolean) == (
                    parameters.is_for_shares(found[0]),
                    found[0] in parameters.BOOLEANS,
                ), name
                assert (kind == "BOOLREV") == found[1], name
                assert all(parameters.find(each)[0] == found[0] for each in re.findall(r"synonym of (.*)\)", rest))


@needs_exportfs
@pytest.mark.namespaces
def test_no_client_gains_rights_that_exportfs_does_not_give(tmp_path):
    compare_generated_exports(range(40), tmp_path)
