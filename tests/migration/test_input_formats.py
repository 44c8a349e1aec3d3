"""The converters of ``cluster import`` agree with the real crmsh and pcs, which work on a file here."""

import os
import shutil
import subprocess

import pytest

from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.pacemaker.formats import to_cib
from tests.cli.importers.support import SAMPLES, meaning

pytestmark = pytest.mark.skipif(not all(map(shutil.which, ("crm", "pcs", "cibadmin"))), reason="needs crmsh and pcs")


def shell(directory, script):
    environment = os.environ | {"CIB_file": str(directory / "cib.xml"), "HOME": str(directory)}
    script = f'pcs() {{ command pcs -f cib.xml "$@"; }}\n{script}'
    done = subprocess.run(["sh", "-ec", script], cwd=directory, env=environment, capture_output=True, text=True)
    assert 0 == done.returncode, done.stderr
    return done.stdout


def built_by(directory, script):
    shell(directory, f"cibadmin --empty >cib.xml\n{script}")
    return (directory / "cib.xml").read_text()


def converted(text):
    found = to_cib(text)
    assert [] == found.problems
    return meaning(found.xml)


def test_crmsh(tmp_path, pytestconfig):
    shutil.copy(SAMPLES / "features.crm", tmp_path)
    real = built_by(tmp_path, "crm -F configure load update features.crm")
    if pytestconfig.getoption("--rewrite"):
        (SAMPLES / "features.crm.xml").write_text(real)
    assert meaning(real) == converted((SAMPLES / "features.crm").read_text())
    assert meaning(real) == converted(shell(tmp_path, "crm configure show"))


def test_pcs(tmp_path, pytestconfig):
    script = (SAMPLES / "features.pcs").read_text()
    real = built_by(tmp_path, script)
    if pytestconfig.getoption("--rewrite"):
        (SAMPLES / "features.pcs.xml").write_text(real)
    assert meaning(real) == converted(script)

    for command, advice in (("pcs resource config", "listing"), ("crm_mon -1 --output-as=xml", "crm_mon")):
        with pytest.raises(CommandFailed, match=advice):
            to_cib(shell(tmp_path, command))

    exported = shell(tmp_path, "pcs resource config --output-format=cmd; pcs stonith config --output-format=cmd")
    assert meaning(built_by(tmp_path, exported)) == converted(exported)
