"""GuardedPath in a directory of another user, who has links to root's files."""

from __future__ import annotations

import errno
import os
import pwd
import shutil
import stat
import struct
import subprocess
import sys
import tempfile
from pathlib import Path, PurePath

import pytest

from clussvc.system.files import locked_directory, replace_file, sync_directory
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.guarded.path import READ_BYTES_MAX
from clussvc.system.guarded.trees import DEPTH_MAX

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="files of another user need root")

USER = "daemon"
UID = pwd.getpwnam(USER).pw_uid


@pytest.fixture
def top():
    """``home`` and ``volume`` are the user's. ``public``, ``private`` and ``private/inner`` are root's."""
    path = Path(tempfile.mkdtemp(prefix="guarded-"))
    path.chmod(0o755)
    for name, mode in (
        ("home", 0o755),
        ("volume", 0o700),
        ("public", 0o755),
        ("private", 0o700),
        ("private/inner", 0o755),
    ):
        (path / name).mkdir()
        (path / name).chmod(mode)
    for name, mode in (("public/key", 0o600), ("public/note", 0o644), ("private/inner/note", 0o644)):
        (path / name).write_text("MARK")
        (path / name).chmod(mode)
    (path / "public/empty").mkdir()
    for name in ("home", "volume"):
        shutil.chown(path / name, USER)
    yield path
    shutil.rmtree(path)


def users_link(top, name, target):
    link = top / "home" / name
    link.symlink_to(target)
    os.lchown(link, UID, -1)
    return GuardedPath(link)


def test_a_file_that_a_user_has_named_is_read_only_if_that_user_could(top):
    assert b"MARK" == GuardedPath(top / "public/note").read_for(USER)
    for name in ("public/key", "private/inner/note"):
        with pytest.raises(UnsafePathError, match=f"was chosen by the user {USER}"):
            GuardedPath(top / name).read_for(USER)


def state_of(top, *names):
    paths = [path for name in names or ("public", "private") for path in (top / name, *(top / name).rglob("*"))]
    return {path: (path.lstat().st_mtime_ns, path.lstat().st_uid, path.lstat().st_mode) for path in paths}


CHANGES_BELOW = {
    "write": lambda directory: (directory / "new").write_text("x"),
    "overwrite": lambda directory: (directory / "note").write_text("x"),
    "truncate": lambda directory: os.close((directory / "note").open_descriptor(os.O_RDWR | os.O_TRUNC)),
    "touch": lambda directory: (directory / "note").touch(),
    "replace_file": lambda directory: replace_file(directory / "note", b"x", durable=True, owner=USER),
    "mkdir": lambda directory: (directory / "new").mkdir(),
    "parents": lambda directory: (directory / "new/deep").mkdir(parents=True),
    "unlink": lambda directory: (directory / "note").unlink(),
    "rmdir": lambda directory: (directory / "empty").rmdir(),
    "remove_tree": lambda directory: (directory / "empty").remove_tree(),
    "rename": lambda directory: (directory / "note").rename(directory / "other"),
    "symlink": lambda directory: (directory / "new").symlink_to("/", user=USER),
    "chmod": lambda directory: directory.chmod(0o700),
    "give_to": lambda directory: (directory / "empty").give_to(USER),
}


@pytest.mark.parametrize("change", CHANGES_BELOW)
@pytest.mark.parametrize("target", ["{top}/public", "../public", "{top}/volume/../public", "chain"])
def test_nothing_of_root_is_changed_through_a_users_link(top, change, target):
    (top / "home/chain").symlink_to(top / "public")
    link = users_link(top, "data", target.format(top=top))
    before = state_of(top)

    with pytest.raises(UnsafePathError, match=f"{link} is a symbolic link of the user {USER}"):
        CHANGES_BELOW[change](link)

    assert before == state_of(top)


@pytest.mark.parametrize("change", CHANGES_BELOW)
@pytest.mark.parametrize("owner", [0, UID])
def test_a_link_to_the_users_own_directory_works(top, change, owner):
    (top / "volume/note").write_text("old")
    (top / "volume/empty").mkdir()
    link = users_link(top, "data", top / "volume")
    os.lchown(link, owner, -1)
    (top / "volume").chmod(0o750)
    for path in (top / "volume").iterdir():
        os.utime(path, (0, 0))
    before = state_of(top, "volume")

    CHANGES_BELOW[change](link)

    assert link.is_symlink()
    assert before != state_of(top, "volume")


def test_roots_link_to_roots_directory_works(top):
    (top / "home/current").symlink_to(top / "private/inner")
    path = GuardedPath(top, "home/current/new")

    path.write_text("x")

    assert (top / "private/inner/new").read_text() == path.read_text() == "x"


def test_roots_relative_link_does_not_leave_the_directory_of_a_user_who_could_have_moved_it(top):
    (top / "home/current").symlink_to("../public")

    with pytest.raises(UnsafePathError):
        GuardedPath(top, "home/current/new").write_text("x")


@pytest.mark.parametrize("target", ["public/key", "private/inner/note", "private/missing"])
def test_a_link_reveals_nothing_that_its_user_cannot_read(top, target):
    link = users_link(top, "conf", top / target)

    with pytest.raises(UnsafePathError, match="symbolic link"):
        link.read_text()


def test_a_link_to_a_public_file_is_read(top):
    assert users_link(top, "conf", top / "public/note").read_text() == "MARK"


def test_a_link_to_a_missing_file_of_root_creates_nothing(top):
    with pytest.raises(UnsafePathError):
        users_link(top, "log", top / "public/new").open("a")

    assert not (top / "public/new").exists()


def test_the_users_own_file_is_out_of_reach_behind_a_private_directory(top):
    shutil.chown(top / "private/inner", USER)

    with pytest.raises(UnsafePathError, match="may not reach"):
        list(users_link(top, "data", top / "private/inner").iterdir())


@pytest.mark.parametrize(("bits", "is_read"), [(4, True), (0, False)])
def test_an_access_control_list_decides(top, bits, is_read):
    entries = [(0x01, 6, -1), (0x02, bits, UID), (0x04, 0, -1), (0x10, 4, -1), (0x20, 4 - bits, -1)]
    value = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    os.setxattr(top / "public/key", "system.posix_acl_access", value)
    link = users_link(top, "conf", top / "public/key")

    try:
        text = link.read_text()
    except UnsafePathError:
        text = ""

    assert is_read == bool(text)


@pytest.mark.parametrize("plant", [os.link, os.symlink, os.rename])
def test_a_private_file_of_root_in_the_users_directory_is_not_read(top, plant):
    plant(top / "public/key", top / "home/conf")

    with pytest.raises(UnsafePathError, match="may not read"):
        GuardedPath(top, "home/conf").read_bytes()
    assert GuardedPath(top, "home/conf").read_bytes(private=True) == b"MARK"


@pytest.mark.parametrize(
    "change", [lambda path: path.open("w"), lambda path: path.chmod(0o666), lambda path: path.give_to(USER)]
)
def test_a_hard_link_is_not_changed(top, change):
    os.link(top / "public/key", top / "home/conf")
    before = state_of(top)

    with pytest.raises(UnsafePathError):
        change(GuardedPath(top, "home/conf"))

    assert before == state_of(top)


def test_a_directory_of_root_is_given_away_only_if_it_is_empty_or_cannot_have_been_moved(top):
    (top / "private").rename(top / "home/data")
    (top / "home/new").mkdir()

    GuardedPath(top, "home/new").give_to(USER)
    GuardedPath(top, "public").give_to(USER)
    with pytest.raises(UnsafePathError, match="is not empty"):
        GuardedPath(top, "home/data").give_to(USER)

    assert [(top / name).stat().st_uid for name in ("home/new", "public", "home/data")] == [UID, UID, 0]


def test_a_directory_that_root_has_made_for_a_users_data_is_given_away(top):
    (top / "home/new").mkdir()
    (top / "volume").rename(top / "home/new/data")

    GuardedPath(top, "home/new").give_to(USER)

    assert (top / "home/new").stat().st_uid == UID


def test_a_file_that_a_user_has_chosen_is_read_with_that_users_rights(top):
    with GuardedPath(top, "public/note").open_chosen(USER) as file:
        assert file.read() == b"MARK"
    for name in ("public/key", "private/inner/note"):
        with pytest.raises(UnsafePathError, match="was chosen by"):
            GuardedPath(top, name).open_chosen(USER)


@pytest.mark.parametrize(
    "use",
    [
        GuardedPath.read_text,
        GuardedPath.touch,
        GuardedPath.iterdir,
        lambda path: path.write_text("x"),
        lambda path: locked_directory(path).__enter__(),
        sync_directory,
    ],
)
def test_a_fifo_does_not_block(top, use):
    os.mkfifo(top / "home/conf")

    with pytest.raises(OSError, match=r"FIFO|Not a directory"):
        use(GuardedPath(top, "home/conf"))


def test_a_huge_file_is_not_loaded(top):
    (top / "home/conf").touch()
    os.truncate(top / "home/conf", READ_BYTES_MAX * 1000)

    with pytest.raises(OSError, match="more than 64 MiB"):
        GuardedPath(top, "home/conf").read_bytes()


def test_trees_are_listed_and_removed_without_following_links(top):
    (top / "home/data/a").mkdir(parents=True)
    users_link(top, "data/a/out", top / "public")
    os.mkfifo(top / "home/data/pipe")
    data = GuardedPath(top, "home/data")
    before = state_of(top)

    assert sorted(data.rglob("*")) == [data / "a", data / "a/out", data / "pipe"]
    data.remove_tree()

    assert not data.exists()
    assert before == state_of(top)


def test_loops_and_deep_trees_are_errors(top):
    (top / "home").joinpath(*"d" * (DEPTH_MAX + 1)).mkdir(parents=True)

    for use in (users_link(top, "loop", "loop").read_text, GuardedPath(top, "home/d").remove_tree):
        with pytest.raises(OSError, match=r"Too many levels|nested") as raised:
            use()
        assert raised.value.errno == errno.ELOOP


def test_a_link_for_a_user_is_that_users(top):
    GuardedPath(top, "home/wal").symlink_to(top / "public", user=USER)

    assert [(path.name, path.lstat().st_uid) for path in (top / "home").iterdir()] == [("wal", UID)]


@pytest.mark.parametrize("name", ["volume", "volume/new", "volume/new/deep", "home"])
def test_a_user_controls_its_own_directories(top, name):
    GuardedPath(top, name).require_controlled_by(USER)

    assert GuardedPath(top, name).exposure()


@pytest.mark.parametrize("name", ["public", "public/new/deep", "home/..", "home/../public", "home/out", "home/out/new"])
def test_a_user_cannot_choose_a_path_of_root(top, name):
    (top / "home/out").symlink_to(top / "public")

    with pytest.raises(UnsafePathError, match=f"chosen by the user {USER}"):
        GuardedPath(top, name).require_controlled_by(USER)


def test_exposure_names_the_directory_that_others_can_change(top):
    assert GuardedPath(top, "public/new/deep").exposure() == ""
    assert GuardedPath(top, "home/state").exposure() == f"{top}/home belongs to another user"
    (top / "public").chmod(0o1777)
    assert GuardedPath(top, "public/empty").exposure() == ""
    assert GuardedPath(top, "public/new").exposure() == f"other users can write to {top}/public"


SWAPPER = """
import os, sys
os.chdir(sys.argv[1])
os.symlink(sys.argv[2], "link")
print(flush=True)
while True:
    for old, new in (("data", "real"), ("link", "data"), ("data", "link"), ("real", "data")):
        os.rename(old, new)
"""


def test_a_directory_that_is_exchanged_during_the_access(top):
    (top / "home/data").mkdir()
    shutil.chown(top / "home/data", USER)
    before = state_of(top)
    outcomes = {"written": 0, "refused": 0}
    argv = ["/usr/bin/python3" if os.path.exists("/usr/bin/python3") else sys.executable, "-c", SWAPPER]
    with subprocess.Popen([*argv, top / "home", top / "public"], user=UID, stdout=subprocess.PIPE) as swapper:
        try:
            assert swapper.stdout.readline()
            while min(outcomes.values()) < 100:
                assert swapper.poll() is None
                try:
                    GuardedPath(top, "home/data/note").write_text("x")
                    outcomes["written"] += 1
                except UnsafePathError:
                    outcomes["refused"] += 1
                except FileNotFoundError:
                    continue
        finally:
            swapper.kill()

    assert before == state_of(top)


def test_results_and_errors_are_those_of_path(top):
    (top / "public/link").symlink_to("note")
    (top / "public/broken").symlink_to("missing")
    uses = [
        *(lambda path, name=name: getattr(path, name)() for name in ("exists", "is_dir", "is_file", "is_symlink")),
        *(lambda path, name=name: getattr(path, name)() for name in ("is_mount", "resolve", "read_text", "readlink")),
        lambda path: stat.S_IFMT(path.stat().st_mode),
        lambda path: path != Path("/proc") and sorted(path.iterdir()),
        lambda path: path.is_dir() and path != Path("/proc") and sorted(path.glob("*/not?")),
        lambda path: path == top and sorted(path.rglob("inner/*")) + sorted(path.glob("**/note")),
    ]

    def outcome(use, path):
        try:
            return use(path)
        except OSError as error:
            return error.errno, str(error.filename)

    descriptors = set(os.listdir("/proc/self/fd"))
    for name in ("", "public", "public/note", "public/link", "public/broken", "public/note/x", "no/such", "/proc"):
        for use in uses:
            assert outcome(use, top / name) == outcome(use, GuardedPath(top, name)), name
    assert descriptors == set(os.listdir("/proc/self/fd"))


def test_every_method_of_path_that_reaches_a_file_is_guarded():
    """A new version of Python may add one."""
    built_on_stat_or_open = {"is_block_device", "is_char_device", "is_fifo", "is_socket", "samefile", "owner", "group"}
    built_on_stat_or_open |= {"write_bytes", "write_text", "lchmod"}
    documented_as_unguarded = {"hardlink_to", "link_to", "walk", "info", "copy", "copy_into", "move", "move_into"}
    without_access = {"absolute", "cwd", "home", "expanduser", "is_junction", "from_uri"}

    methods = {name for name in set(dir(Path)) - set(dir(PurePath)) if not name.startswith("_")}

    assert methods - set(vars(GuardedPath)) - built_on_stat_or_open - without_access <= documented_as_unguarded


@pytest.mark.parametrize("target", ["public", "public/note", "public/missing", "private/inner", "/tmp", "/dev/null"])
def test_a_target_that_the_user_does_not_control_is_refused(top, target):
    link = users_link(top, "link", top / target)

    with pytest.raises(UnsafePathError, match=f"{link} is a symbolic link of the user {USER}"):
        link.checked_target()
    assert str(link) in link.redirection()


@pytest.mark.parametrize("target", ["volume", "volume/roots", "volume/missing"])
def test_a_target_that_the_user_controls_is_accepted(top, target):
    (top / "volume/roots").mkdir()
    link = users_link(top, "link", top / target)
    outer = GuardedPath(top, "outer")
    outer.symlink_to(link)

    assert (top / target, "", [outer, link]) == (outer.checked_target(), outer.redirection(), outer.links())
