"""``GuardedPath``, a ``pathlib.Path`` that root can use in the directories of other users."""

from __future__ import annotations

import contextlib
import errno
import fnmatch
import io
import os
import stat
from collections.abc import Callable, Iterator, Sequence
from pathlib import PosixPath, PurePosixPath
from typing import IO, Any, Final, Self

from clussvc.system.guarded import trees
from clussvc.system.guarded.permissions import describe_user
from clussvc.system.guarded.walk import UnsafePathError, Walk, walking
from clussvc.system.process.run_as import owner_ids

READ_BYTES_MAX: Final = 64 * 1024 * 1024
"""The most that ``read_bytes`` and ``read_text`` load. A sparse file of any size costs its user nothing."""
_ABSENT: Final = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)
_ACCESS: Final = {os.O_RDONLY: os.R_OK, os.O_WRONLY: os.W_OK, os.O_RDWR: os.R_OK | os.W_OK}
_CREATE_ATTEMPTS: Final = 3

type _Name = str | os.PathLike[str]


class GuardedPath(PosixPath):
    """A path whose methods are safe while another user replaces its components. Derived paths are guarded too.

    Beyond another user's symbolic link, they do only what that user could do. They open only regular files, so a FIFO
    cannot block them. A refusal is an ``UnsafePathError``, which is an OSError. Functions that take the path by name,
    such as those of ``os`` and ``shutil`` and other programs, are not guarded. Neither are ``hardlink_to``,
    ``walk``, ``info``, ``copy`` and ``move``.
    """

    __slots__ = ()

    # --- status -------------------------------------------------------------------------------------------------------

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        """Return the status."""
        with walking(self, follow=follow_symlinks) as walk:
            return walk.existing().status

    def lstat(self) -> os.stat_result:
        """Return the status, of a symbolic link itself."""
        return self.stat(follow_symlinks=False)

    def exists(self, *, follow_symlinks: bool = True) -> bool:
        """Return whether there is a file of any type."""
        return self._has_type(lambda _: True, follow=follow_symlinks)

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        """Return whether this is a directory."""
        return self._has_type(stat.S_ISDIR, follow=follow_symlinks)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        """Return whether this is a regular file."""
        return self._has_type(stat.S_ISREG, follow=follow_symlinks)

    def is_symlink(self) -> bool:
        """Return whether this is a symbolic link."""
        return self._has_type(stat.S_ISLNK, follow=False)

    def is_mount(self) -> bool:
        """Return whether another file system is mounted here. A symbolic link is no mount point."""
        if not self.is_dir(follow_symlinks=False):
            return False
        with walking(self, follow=False) as walk:
            return walk.entry.path == "/" or walk.existing().status.st_dev != walk.entry.directory.status.st_dev

    def _has_type(self, test: Callable[[int], bool], *, follow: bool) -> bool:
        try:
            return test(self.stat(follow_symlinks=follow).st_mode)
        except OSError as error:
            if error.errno not in _ABSENT:
                raise
            return False

    def statvfs(self) -> os.statvfs_result:
        """Return the size and the free space of the file system."""
        with walking(self, follow=True) as walk:
            return os.statvfs(walk.existing().descriptor)

    def free_bytes(self) -> int:
        """Return the space that users other than root have left on the file system."""
        space = self.statvfs()
        return space.f_bavail * space.f_frsize

    def readlink(self) -> Self:
        """Return the target of a symbolic link. Whoever made the link chose it; see ``require_controlled_by``."""
        with walking(self, follow=False) as walk:
            return type(self)(os.readlink(walk.entry.name, dir_fd=walk.entry.directory.descriptor))

    def resolve(self, strict: bool = False) -> Self:
        """Return the path without symbolic links. Whoever made them chose it; see ``require_controlled_by``."""
        try:
            with walking(self, follow=True) as walk:
                if strict:
                    walk.existing()
                return type(self)(walk.entry.path)
        except FileNotFoundError, NotADirectoryError:
            if strict:
                raise
        return type(self)(os.path.normpath(self.parent.resolve() / self.name))

    # --- who controls the path ----------------------------------------------------------------------------------------

    def require_controlled_by(self, user: str) -> None:
        """Raise UnsafePathError unless the user owns this path, or could create or replace it.

        Call this before you use a path that the user has chosen, for example in a link, a file or a query's result.
        """
        uid, _ = owner_ids(user, "")
        try:
            with walking(self, follow=True, chosen_by=uid) as walk:
                if walk.entry.file is None or walk.entry.file.status.st_uid != uid:
                    walk.require_changeable()
        except FileNotFoundError:
            nearest = next(parent for parent in self.absolute().parents if parent.exists())
            missing = self.absolute().relative_to(nearest).parts
            if ".." in missing or (nearest / missing[0]).is_symlink():
                raise
            (nearest / missing[0]).require_controlled_by(user)

    def exposure(self, *, contents: bool = True) -> str:
        """Return why a user other than root could redirect or change this path, or "" if none can.

        Only a path without exposure may be given to a program that runs as root. Its end need not exist.
        Without ``contents``, it does not matter who can write to the file or directory itself.
        """
        try:
            with walking(self, follow=True) as walk:
                return walk.exposure or (walk.exposure_of_file() if contents else "")
        except UnsafePathError as error:
            return str(error)
        except OSError as error:
            if error.errno not in _ABSENT:
                raise
            if self.is_symlink():
                return f"{self} is a symbolic link that leads nowhere"
            return self.absolute().parent.exposure()

    def checked_target(self) -> Self:
        """Return the path without symbolic links, for data that root will mount, export or give to a guest.

        Another user's link must lead to something that this user controls. Only the last component may be missing.
        """
        with walking(self, follow=True) as walk:
            walk.require_controlled()
            return type(self)(walk.entry.path)

    def redirection(self) -> str:
        """Return why ``checked_target`` refuses a link of this path, or "" if it does not."""
        try:
            self.checked_target()
        except OSError as error:
            return str(error) if isinstance(error, UnsafePathError) else ""
        return ""

    def links(self) -> list[Self]:
        """Return the symbolic links that the path leads through. Only the last component may be missing."""
        with walking(self, follow=True) as walk:
            return [type(self)(link) for link in walk.links]

    @contextlib.contextmanager
    def pinned(self, access: int = os.R_OK) -> Iterator[str]:
        """Provide a short path that leads to this very file in this process, for example to connect to a socket.

        ``access`` is what will be done with it. Names that are appended to the path are not guarded.
        """
        with walking(self, follow=True) as walk:
            walk.require_access(access)
            yield walk.existing().pinned

    @contextlib.contextmanager
    def pinned_for_programs(self, access: int = os.R_OK) -> Iterator[str]:
        """Provide a path like ``pinned`` that root's other programs can use too."""
        with self.pinned(access) as pinned:
            yield pinned.replace("self", os.readlink("/proc/self"))

    # --- contents -----------------------------------------------------------------------------------------------------

    def open_chosen(self, user: str) -> IO[bytes]:
        """Open a regular file for reading if the user, who has chosen the path, could read it too."""
        with walking(self, follow=True, chosen_by=owner_ids(user, "")[0]) as walk:
            return open(_reopen(walk, os.O_RDONLY, private=False), "rb")

    def open_descriptor(self, flags: int, mode: int = 0o666, *, user: str = "", private: bool = False) -> int:
        """Open a regular file like ``os.open``. A new file is given to ``user``.

        A file that the owner of its directory may not read is refused, unless it is ``private``: root's own, with
        contents that never reach that user.
        """
        for _ in range(_CREATE_ATTEMPTS):
            with walking(self, follow=not flags & (os.O_NOFOLLOW | os.O_EXCL)) as walk:
                if not flags & os.O_CREAT or (walk.entry.file is not None and not flags & os.O_EXCL):
                    return _reopen(walk, flags, private=private)
                with contextlib.suppress(*(() if flags & os.O_EXCL else (FileExistsError,))):
                    return _create(walk, flags, mode, user)
        raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(self))

    def open(  # type: ignore[override]
        self,
        mode: str = "r",
        buffering: int = -1,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
    ) -> IO[Any]:
        """Open a regular file."""
        return open(self, mode, buffering, encoding, errors, newline, opener=self._opener)

    def _opener(self, _: object, flags: int) -> int:
        return self.open_descriptor(flags)

    def read_bytes(self, *, private: bool = False) -> bytes:
        """Return the contents of a regular file of up to 64 MiB. For ``private``, see ``open_descriptor``."""
        with open(self, "rb", opener=lambda _, flags: self.open_descriptor(flags, private=private)) as file:
            return self._load(file)

    def _load(self, file: IO[bytes]) -> bytes:
        content = file.read(min(os.fstat(file.fileno()).st_size, READ_BYTES_MAX) + 1)
        # The file may grow, and those of the kernel report no size.
        while len(content) <= READ_BYTES_MAX and (more := file.read(len(content))):
            content += more
        if len(content) > READ_BYTES_MAX:
            raise OSError(errno.EFBIG, f"the file has more than {READ_BYTES_MAX >> 20} MiB", str(self))
        return content

    def read_text(self, encoding: str | None = None, errors: str | None = None, newline: str | None = None) -> str:
        """Return the text of a regular file of up to 64 MiB."""
        return io.TextIOWrapper(io.BytesIO(self.read_bytes()), encoding, errors, newline).read()

    def read_for(self, user: str) -> bytes:
        """Return the contents of a file that a user has named, provided that this user could read it."""
        with self.open_chosen(user) as file:
            return self._load(file)

    def touch(self, mode: int = 0o666, exist_ok: bool = True, *, user: str = "") -> None:
        """Create a regular file for ``user``, or set its modification time."""
        flags = os.O_WRONLY | os.O_CREAT | (0 if exist_ok else os.O_EXCL)
        descriptor = self.open_descriptor(flags, mode, user=user)
        try:
            os.utime(descriptor)
        finally:
            os.close(descriptor)

    # --- directories --------------------------------------------------------------------------------------------------

    def iterdir(self) -> Iterator[Self]:  # type: ignore[override]
        """Return the entries of a directory."""
        return (self / name for name in self._names())

    def _names(self) -> list[str]:
        with self.pinned() as directory:
            return os.listdir(directory)

    def glob(self, pattern: str, **options: Any) -> Iterator[Self]:
        """Yield the paths that match a relative pattern. With options, the search is unguarded."""
        parts = PurePosixPath(pattern).parts
        if options or not parts or parts[0] == "/":
            return super().glob(pattern, **options)
        matches = self._matching(parts)
        return (path for path in matches if path.is_dir()) if os.fspath(pattern).endswith("/") else matches

    def _matching(self, parts: Sequence[str]) -> Iterator[Self]:
        if not parts:
            yield self
        elif self.is_dir():
            for child in self._children(parts[0]):
                yield from child._matching(parts[1:])

    def _children(self, pattern: str) -> list[Self]:
        if pattern == "**":
            return [self, *(path for path, status in self.descendants() if stat.S_ISDIR(status.st_mode))]
        if not set(pattern) & set("*?["):
            return [self / pattern] if (self / pattern).exists(follow_symlinks=False) else []
        try:
            return [self / name for name in fnmatch.filter(self._names(), pattern)]
        except FileNotFoundError, NotADirectoryError:
            return []

    def rglob(self, pattern: str, **options: Any) -> Iterator[Self]:
        """Yield the matches in this directory and in all below it. Links to directories are not searched."""
        return self.glob(f"**/{pattern}", **options)

    def descendants(self) -> Iterator[tuple[Self, os.stat_result]]:
        """Yield everything below this directory with its status, parents first. Links below it are not followed."""
        if not self.is_dir():
            return
        with walking(self, follow=True) as walk:
            walk.require_access(os.R_OK)
            with trees.subdirectory(walk.existing().descriptor, ".") as directory:
                for name, file in trees.descend(directory):
                    yield self / name, file.status

    def mkdir(
        self, mode: int = 0o777, parents: bool = False, exist_ok: bool = False, *, parent_mode: int | None = None
    ) -> None:
        """Create a directory. Without ``parent_mode``, its missing parents let every user pass, whatever the umask."""
        if parents and not self.parent.exists():
            if parent_mode is None:
                self.parent.mkdir_public()
            else:
                self.parent.mkdir(parent_mode, parents=True, exist_ok=True, parent_mode=parent_mode)
        with walking(self, follow=False) as walk:
            if walk.entry.file is None and walk.create_directory(mode):
                return
        if not (exist_ok and self.is_dir()):
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(self))

    def mkdir_public(self, mode: int = 0o777) -> None:
        """Create a missing directory and its parents so that every user can read them, whatever the umask is."""
        if not self.parent.exists():
            self.parent.mkdir_public()
        with walking(self, follow=False) as walk:
            if walk.entry.file is None and walk.create_directory(mode):
                with contextlib.suppress(OSError):  # Some file systems have no modes.
                    walk.widen_new_directory(0o755)
        if not self.is_dir():
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(self))

    def remove_tree(self, *, ignore_errors: bool = False) -> None:
        """Remove a file, a link or a whole directory, if it exists. No link below the path is followed."""
        tolerated = (OSError,) if ignore_errors else (FileNotFoundError, NotADirectoryError)
        with contextlib.suppress(*tolerated), self.in_parent() as (directory, name):
            trees.remove(directory, name, ignore_errors=ignore_errors)

    # --- names --------------------------------------------------------------------------------------------------------

    @contextlib.contextmanager
    def in_parent(self, *, parents_mode: int | None = None) -> Iterator[tuple[int, str]]:
        """Provide a descriptor of the parent and the name, to create, replace or remove this entry with ``dir_fd``.

        With ``parents_mode``, missing parents are created with that mode, whatever the umask is. In another user's
        directory they become that user's.
        """
        with walking(self, follow=False, parents_mode=parents_mode) as walk:
            if walk.entry.name in (".", ".."):
                raise walk.error(errno.EINVAL)
            walk.require_changeable()
            yield walk.entry.directory.descriptor, walk.entry.name

    def unlink(self, missing_ok: bool = False) -> None:
        """Remove a file or a link."""
        tolerated = (FileNotFoundError,) if missing_ok else ()
        with contextlib.suppress(*tolerated), self.in_parent() as (directory, name):
            os.unlink(name, dir_fd=directory)

    def rmdir(self) -> None:
        """Remove an empty directory."""
        with self.in_parent() as (directory, name):
            os.rmdir(name, dir_fd=directory)

    def rename(self, target: _Name) -> Self:
        """Rename a file or directory, replacing the target atomically."""
        new = type(self)(target)
        with self.in_parent() as (directory, name), new.in_parent() as (new_directory, new_name):
            try:
                os.replace(name, new_name, src_dir_fd=directory, dst_dir_fd=new_directory)
            except OSError as error:
                raise OSError(error.errno, error.strerror, str(self), None, str(new)) from None
        return new

    def replace(self, target: _Name) -> Self:
        """Rename a file or directory, replacing the target atomically."""
        return self.rename(target)

    def symlink_to(self, target: _Name, target_is_directory: bool = False, *, user: str = "") -> None:  # type: ignore[override]
        """Create a symbolic link. If a ``user`` has chosen the target, the link must be that user's."""
        with self.in_parent() as (directory, name):
            if user:
                trees.create_link(directory, name, os.fspath(target), owner_ids(user, ""))
            else:
                os.symlink(target, name, dir_fd=directory)

    # --- owners and modes ---------------------------------------------------------------------------------------------

    def chmod(self, mode: int, *, follow_symlinks: bool = True) -> None:
        """Change the mode."""
        with walking(self, follow=follow_symlinks) as walk:
            walk.require_owned()
            if walk.existing().status.st_uid != walk.entry.directory.status.st_uid:
                _require_single_name(walk)
            os.chmod(walk.existing().pinned, mode)

    def give_to(self, user: str, group: str = "") -> None:
        """Make a user the owner, with the ``group`` or the user's own.

        If another user could have moved something else to this path, only an empty file is given away, or a
        directory with nothing but that user's entries.
        """
        uid, gid = owner_ids(user, group)
        with walking(self, follow=True) as walk:
            walk.require_owned()
            file = walk.existing()
            if (file.status.st_uid, file.status.st_gid) == (uid, gid):
                return
            if file.status.st_uid != uid and walk.exposure and not _is_empty(walk, uid):
                raise UnsafePathError(
                    f"{self} belongs to {describe_user(file.status.st_uid)} and is not empty, and {walk.exposure}."
                    f" If it is meant for {user}, change its owner with chown"
                )
            os.chown(file.pinned, uid, gid)


def _reopen(walk: Walk, flags: int, *, private: bool) -> int:
    file = walk.existing()
    if file.is_directory:
        raise walk.error(errno.EISDIR)
    if stat.S_ISLNK(file.status.st_mode):
        raise walk.error(errno.ELOOP)
    if not stat.S_ISREG(file.status.st_mode):
        raise UnsafePathError(f"{walk.path} is a FIFO, socket or device, not a regular file. Remove it")
    access = _ACCESS[flags & os.O_ACCMODE]
    walk.require_access(access)
    if access & os.R_OK and not private:
        walk.require_not_planted(os.R_OK)
    if access & os.W_OK:
        walk.require_not_planted(os.W_OK)
    # Without O_NONBLOCK, a lease of the file's owner would delay this by 45 s. It has no other effect on a file.
    return os.open(file.pinned, flags & ~(os.O_CREAT | os.O_NOFOLLOW) | os.O_NONBLOCK | os.O_CLOEXEC)


def _create(walk: Walk, flags: int, mode: int, user: str) -> int:
    walk.require_changeable()
    owner = owner_ids(user, "") if user else None
    flags |= os.O_EXCL | os.O_CLOEXEC
    descriptor = os.open(walk.entry.name, flags, mode, dir_fd=walk.entry.directory.descriptor)
    try:
        if owner is not None:
            os.fchown(descriptor, *owner)
    except BaseException:
        os.close(descriptor)
        raise
    return descriptor


def _require_single_name(walk: Walk) -> None:
    """Refuse a file that another user may have hard-linked to this path."""
    file = walk.existing()
    if walk.exposure and not file.is_directory and file.status.st_nlink > 1:
        raise UnsafePathError(f"{walk.path} is a hard link, and {walk.exposure}. Replace it by a copy")


def _is_empty(walk: Walk, uid: int) -> bool:
    """Return whether the file that was reached holds nothing but what belongs to this user."""
    file = walk.existing()
    if file.is_directory:
        names = set(os.listdir(file.pinned)) - {"lost+found"}
        return all(os.lstat(name, dir_fd=file.descriptor).st_uid == uid for name in names)
    return stat.S_ISREG(file.status.st_mode) and file.status.st_size == 0 and file.status.st_nlink == 1
