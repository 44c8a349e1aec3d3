"""The package's installation script keeps the modules and scripts that were added to an earlier installation."""

import os
import subprocess
import venv

import pytest

from cluster_cli.lab.lab import REPOSITORY

OLD_PACKAGE = "usr/lib/clussvc/0.2.0-1/lib/python3.11/site-packages"
OLD_PIP = "opt/clussvc/lib/python3.11/site-packages"
LOCAL = "usr/local/lib/clussvc/python"


def write(directory, *names, text=""):
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


@pytest.fixture
def root(tmp_path):
    """A root directory with an unpacked stand-in for the package."""
    shipped = tmp_path / "usr/lib/clussvc/shipped"
    venv.create(shipped, symlinks=True)
    (shipped / "ssl").mkdir()
    (site,) = shipped.glob("lib/*/site-packages")
    write(site, "clussvc/__init__.py", "clussvc/system/native.py", "clussvc/service/main.py")
    write(site, "clussvc-9.dist-info/METADATA", "resource_scripts/redis.py")
    write(site, "local.pth", text=f'import sys; sys.path.append("{tmp_path / LOCAL}")')
    write(site, "bundled-first.pth", text='import sys; sys.path.sort(key=lambda each: "/usr/lib/clussvc/" not in each)')
    write(tmp_path, "usr/share/clussvc/scripts/redis.py", text="new")
    return tmp_path


def install(root, version):
    script = (REPOSITORY / "packaging/debian/postinst").read_text().replace("@VERSION@", version)
    for directory in ("/usr/lib/clussvc", "/usr/share/clussvc", "/opt/clussvc", "/run/systemd"):
        script = script.replace(directory, f"{root}{directory}")
    write(root, "postinst", text=f"groupadd() {{ :; }}; sync() {{ :; }}; nice() {{ :; }}\n{script}")
    subprocess.run(["sh", root / "postinst", "configure"], check=True)


def python(root, code):
    return subprocess.check_output([root / "usr/lib/clussvc/current/bin/python", "-Ic", code], text=True)


@pytest.mark.parametrize("old", [OLD_PACKAGE, OLD_PIP, OLD_PIP.replace("/lib/", "/current/lib/")])
def test_added_modules_are_found_after_all_others(root, old):
    write(root / old, "marker/__init__.py", "clussvc/__init__.py", "replaced.py", text="print(__name__)")
    write(root / old, "marker-1.dist-info/entry_points.txt", text="[clussvc.resource_types]\nMarker = marker")
    write(root / LOCAL, "replaced.py")
    load_type = "import importlib.metadata as m; m.entry_points(group='clussvc.resource_types')['Marker'].load()"

    for version in ("9-1", "9-2"):
        install(root, version)
        assert "marker\n" == python(root, f"import clussvc, replaced; {load_type}")


def test_only_scripts_and_added_modules_remain_of_an_unused_release(root):
    old = root / OLD_PACKAGE
    write(old, "clussvc/__init__.py", "clussvc-0.2.0.dist-info/METADATA", "pip/__init__.py", "marker.py")
    write(old, "resource_scripts/redis.py", "resource_scripts/mine.py", "../../../bin/python", text="old")

    for version in ("9-1", "9-2"):
        install(root, version)
        assert ["lib"] == os.listdir(old.parents[2])
        assert ["marker.py", "resource_scripts"] == sorted(os.listdir(old))
        assert "new" == (old / "resource_scripts/redis.py").read_text()
        assert "old" == (old / "resource_scripts/mine.py").read_text()


def test_first_installation(root):
    install(root, "9-1")

    assert "" == python(root, "import clussvc")
