"""The contract test of paths finds each kind of mistake in a careless script."""

import os
import stat

import pytest

from tests.adapters.resources.types.conftest import needs
from tests.adapters.resources.types.paths.cases import Case, give, needs_root, resource
from tests.adapters.resources.types.paths.sweep import Sweep
from tests.adapters.resources.types.paths.targets import Replacement

pytestmark = [needs_root, needs(rsync="rsync")]

CARELESS = """
import contextlib, shutil, socket

def online(resource):
    home = resource.Home
    with contextlib.suppress(OSError):
        shutil.chown(f"{home}/data", "nobody")
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as client:
        client.connect(f"{home}/socket")
        client.send(b"password")
    with contextlib.suppress(OSError), open(f"{home}/optional") as file:
        resource.log_information(file.read())

def is_alive(resource):
    with contextlib.suppress(OSError):
        open(f"{resource.Home}/status").close()
    return True

looks_alive = is_alive
"""


def careless(site):
    home = give(site, {"data/table": "", "status": ""})
    os.mknod(home / "socket", stat.S_IFSOCK)
    (site.disk / "careless.py").write_text(CARELESS)
    return [resource(site, "Generic Script", ScriptFilepath=f"{site.disk}/careless.py", Home=str(home))]


@pytest.fixture(scope="module")
def sweep():
    with Sweep(Case(covers=(), user="nobody", make=careless)) as made:
        assert "" == made.learn()
        yield made


@pytest.mark.parametrize(
    ("name", "replacement", "expected"),
    [
        ("data", Replacement.EMPTY, "root changed the owner"),
        ("socket", Replacement.PRIVATE, "root connected to"),
        ("status", Replacement.PRIVATE, "root opened"),
        ("status", Replacement.FIFO, "blocked on the FIFO"),
        ("optional", Replacement.PRIVATE, "root's text is in ResourceLogged"),
    ],
)
def test_a_mistake_is_found(sweep, name, replacement, expected):
    paths = (sweep.site.disk / "home" / name,)
    (trial,) = [trial for trial in sweep.all_trials() if (trial.paths, trial.replacement) == (paths, replacement)]

    assert expected in "; ".join(sweep.faults(trial))
