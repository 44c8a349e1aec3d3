"""Lint: code that root runs for resources reaches files only through ``GuardedPath``.

A call that uses a path by name is allowed if the path begins with a literal system directory, or if a comment
``# unguarded: REASON`` on one of its lines or directly above explains why no other user controls that path.
"""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from tests import syntax_trees

pytestmark = syntax_trees.shares_trees

ROOT = Path(__file__).resolve().parent.parent
CHECKED = (
    *sorted(
        str(path.relative_to(ROOT)) for path in (ROOT / "clussvc/resources/types").iterdir() if path.name[0] != "_"
    ),
    *(f"clussvc/plugin/{name}" for name in ("types", "sdk", "replication", "replica_admin", "app_backup")),
    *(f"clussvc/plugin/{name}.py" for name in ("jobs", "metrics", "paths", "readers")),
    "clussvc/service/resource_types/probing.py",
    "clussvc/monitor/checkpoints.py",
    "clussvc/monitor/displaced_files.py",
    "clussvc/system/archives.py",
    "clussvc/service/queries/resource_logs",
    "resource_scripts",
    "examples/static-site/clussvc_static_site",
)
RUN_AS_THE_USER = (ROOT / "resource_scripts/helpers/folder_files.py",)
"""Programs that run as the owner of the files. Root runs them only where it would also run rsync."""
SYSTEM_DIRECTORIES = ("/proc", "/sys", "/dev/", "/usr/", "/lib", "/bin/", "/sbin/", "/boot/")
EXPLANATION = re.compile(r"# unguarded: \S+ \S+")

OS_FUNCTIONS = """
    access chdir chmod chown chroot fwalk getxattr lchown link listdir listxattr lstat makedirs mkdir mkfifo mknod open
    readlink remove removedirs removexattr rename renames replace rmdir scandir setxattr stat statvfs symlink truncate
    unlink utime walk
    path.exists path.getctime path.getmtime path.getsize path.isdir path.isfile path.islink path.ismount path.lexists
    path.realpath path.samefile
"""
SHUTIL_FUNCTIONS = """
    chown copy copy2 copyfile copymode copystat copytree disk_usage make_archive move rmtree unpack_archive
"""
BY_NAME = {
    *(f"os.{name}" for name in OS_FUNCTIONS.split()),
    *(f"shutil.{name}" for name in SHUTIL_FUNCTIONS.split()),
    *("open", "io.open", "io.FileIO", "gzip.open", "tarfile.open", "glob.glob", "glob.iglob", "sqlite3.connect"),
    *("pathlib.Path", "pathlib.PosixPath", "filecmp.cmp"),
}
NEVER_FOLLOWING = {"os.lstat", "os.mkdir", "os.mkfifo", "os.rename", "os.replace", "os.rmdir", "os.unlink"}
"""These are safe with one name in a directory that is open."""
HELD_FILE = re.compile(r"(descriptor|pinned)$|\.open_descriptor\(")
DIRECTORY_OPTIONS = ("cwd", "dir")
"""Options by which ``subprocess`` and ``tempfile`` enter a directory."""


def imported_names(tree):
    names = {}
    for node in syntax_trees.nodes_of(tree):
        if isinstance(node, ast.Import):
            names |= {alias.asname: alias.name for alias in node.names if alias.asname}
        elif isinstance(node, ast.ImportFrom):
            names |= {alias.asname or alias.name: f"{node.module}.{alias.name}" for alias in node.names}
    return names


def full_name(node, imported):
    if isinstance(node, ast.Attribute):
        return f"{full_name(node.value, imported)}.{node.attr}"
    return imported.get(node.id, node.id) if isinstance(node, ast.Name) else ""


def is_system_path(node):
    if isinstance(node, ast.JoinedStr):
        node = node.values[0]
    if not isinstance(node, ast.Constant) or not isinstance(node.value, str):
        return False
    return node.value == "/" or node.value.startswith(SYSTEM_DIRECTORIES)


def uses_a_name(call, imported):
    name = full_name(call.func, imported)
    options = {keyword.arg: keyword.value for keyword in call.keywords}
    if name.startswith(("subprocess.", "tempfile.")):
        return any(option in options and not is_system_path(options[option]) for option in DIRECTORY_OPTIONS)
    if name.endswith((".hardlink_to", ".link_to")):
        return True
    if name in ("map", "filter") and call.args:
        return full_name(call.args[0], imported) in BY_NAME
    if name not in BY_NAME or not call.args or is_system_path(call.args[0]):
        return False
    is_relative = any(option and option.endswith("dir_fd") for option in options)
    if is_relative and name in NEVER_FOLLOWING:
        return False
    return not HELD_FILE.search(ast.unparse(call.args[0]))


def unguarded_calls(source):
    """Return the line number and the text of each unexplained call that uses a path by name."""
    tree = syntax_trees.parse(source)
    imported = imported_names(tree)
    lines = ["", *source.splitlines()]
    calls = []
    for node in syntax_trees.nodes_of(tree):
        if not isinstance(node, ast.Call) or not uses_a_name(node, imported):
            continue
        above = lines[node.lineno - 1].strip()
        comments = [above if above.startswith("#") else "", *lines[node.lineno : node.end_lineno + 1]]
        if not any(map(EXPLANATION.search, comments)):
            calls.append((node.lineno, ast.unparse(node)))
    return sorted(calls)


@pytest.mark.parametrize("name", CHECKED)
def test_files_are_reached_through_guarded_paths(name):
    top = ROOT / name
    assert top.exists()
    files = sorted(top.rglob("*.py")) if top.is_dir() else [top] if top.suffix == ".py" else []
    files = [path for path in files if path not in RUN_AS_THE_USER]

    calls = [
        f"{path.relative_to(ROOT)}:{line}: {text}" for path in files for line, text in unguarded_calls(path.read_text())
    ]

    assert not calls, "Use GuardedPath; see docs/decisions/guarded-paths.md:\n" + "\n".join(calls)


@pytest.mark.parametrize(
    "source",
    [
        "import shutil\nshutil.chown(folder, user)",
        "from pathlib import Path\nPath(values['Folder']).read_text()",
        "from pathlib import Path as P\nP(f'/var/lib/{name}')",
        "from os import chmod\nchmod(folder, 0o700)",
        "import os\nfound = filter(os.path.isdir, folders)",
        "open(folder / 'log', 'a')",
        "import os\nos.chown(name, 0, 0, dir_fd=parent)",
        "open(folder)  # unguarded:",
        "import subprocess\nsubprocess.Popen(argv, cwd=folder, user=user)",
    ],
)
def test_a_plain_call_is_found(source):
    assert len(unguarded_calls(source)) == 1


@pytest.mark.parametrize(
    "source",
    [
        "GuardedPath(values['Folder']).read_text()",
        "from pathlib import Path\nPath(f'/proc/{pid}/status').read_text()",
        "open(descriptor, 'wb')",
        "import os\nos.unlink(name, dir_fd=parent)",
        "# unguarded: the directory is root's own\nopen(name)",
    ],
)
def test_a_safe_call_passes(source):
    assert unguarded_calls(source) == []
