"""File Share: a folder that SMB clients reach by a name: alone, with its subfolders, or as a DFS root.

With a File Server below it, it writes its sections into the settings of that server and has them read again: files
that clients have open in other shares stay open. Without one it runs a server for itself alone
(:mod:`clussvc.resources.types.file_server` says why).
"""

from __future__ import annotations

import contextlib
import hashlib
import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.states import StateChangeReason
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo, complete_private
from clussvc.resources.types import smb_conf
from clussvc.resources.types.base import Resource, ResourceType, text_property
from clussvc.resources.types.file_server import STOP_GRACE_MS, FileServer
from clussvc.resources.types.needs import missing
from clussvc.resources.types.places import addresses, on_disk
from clussvc.resources.types.server_checks import missing_folder, rejection
from clussvc.resources.types.smb_server import PORT, STATE_FOLDER, SmbServer, answers, server_at, tell_without_resource
from clussvc.resources.types.trial import Trial

CONTROL_LIMIT_MS: Final = 3_000
NAME_TAKEN: Final = "another share has that name"
WARNINGS_MAX: Final = 6
WARNING_LENGTH_MAX: Final = 500
"""Subfolders that are not shared are listed in several warnings, because the text of one is limited."""
NOT_SHARED: Final = frozenset(("lost+found",))
"""Subfolders that are nobody's; neither are those whose names begin with a dot."""
SERVER_ENDS_TOO: Final = frozenset(
    (StateChangeReason.MOVE, StateChangeReason.FAILOVER, StateChangeReason.SHUTDOWN, StateChangeReason.RUNDOWN)
)
"""The whole group leaves the node, and nobody waits until clients have been told of each share."""
AT_NEXT_ONLINE: Final = frozenset(("sharename", "path", "statefolder"))


class FileShare(ResourceType):
    """Private properties: those of the original, and StateFolder."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="File Share",
        description="A folder that SMB clients reach by the name of a share.",
        private=(
            PropertyInfo(
                name="ShareName", kind="S", required=True, doc="What clients ask for; a $ at its end hides it."
            ),
            PropertyInfo(
                name="Path",
                kind="S",
                required=True,
                doc="The folder: absolute, or from the mount point of the disk on which the share depends.",
            ),
            PropertyInfo(name="Remark", kind="S", default="", doc="What people read beside the name."),
            PropertyInfo(name="MaxUsers", kind="D", default=0, doc="How many may be connected at once; 0: any number."),
            PropertyInfo(
                name="Security",
                kind="M",
                default=(),
                doc="WHO,grant,RIGHT or WHO,deny,F, one after the other. WHO is a user, a group such as @staff, or"
                " Everyone; RIGHT is F or C to read and write, R to read. Empty: every user reads and writes.",
            ),
            PropertyInfo(
                name="ShareSubDirs",
                kind="D",
                default=0,
                maximum=1,
                doc="1: each folder in it is a share of its own name, too, and a new one becomes one by itself.",
            ),
            PropertyInfo(
                name="HideSubDirShares", kind="D", default=0, maximum=1, doc="1: those names get a $ at their ends."
            ),
            PropertyInfo(
                name="IsDfsRoot",
                kind="D",
                default=0,
                maximum=1,
                doc="1: a DFS root, whose links lead to other servers.",
            ),
            PropertyInfo(
                name="CSCCache",
                kind="D",
                default=0,
                maximum=0x30,
                doc="What clients keep for offline use: 0 what users choose, 16 documents, 32 programs, 48 nothing.",
            ),
            STATE_FOLDER,
        ),
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: SmbServer | None = None
        self._runs_it = False
        self._shown: tuple[str, ...] = ()
        """The subfolders that are shares."""
        self._refused: list[str] = []
        """Why some of them cannot be."""
        self._logged: frozenset[str] = frozenset()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Everything can be written into smb.conf and means there what it says."""
        return (*smb_conf.problems(values), *FileServer.check(values))

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether Samba is there, and knows the users of the access list."""
        return (*FileServer.ready(values), *_unknown(values))

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Run ``testparm``. A running share must also have its folder, its users and a name of its own."""
        name, path = str(values.get("ShareName") or ""), str(values.get("Path") or "")
        folder = trial.path_on_disk(path)
        if why := smb_conf.problem_with_path(str(folder or "")):
            return [f"Path is {str(folder)!r}: {why}"]
        if trial.online:
            problems = [*missing_folder(trial, "Path", path), *(f"Security: {each}" for each in _unknown(values))]
            if problems := problems or _name_conflict(trial, name, folder):
                return problems
        settings = smb_conf.global_section("check", ["127.0.0.1"], PORT, str(trial.folder), str(trial.folder))
        file = trial.write("smb.conf", settings + smb_conf.section(name, str(folder or "/"), values))
        done = trial.run(["testparm", "--suppress-prompt", "--skip-logic-checks", str(file)])
        return rejection(trial, "Samba", done.output) if done.status else ()

    def online(self) -> None:
        """Add the share to its server, and start that first if it is its own."""
        folder, unknown = self._folder(), _unknown(self._values())
        if not folder.is_dir() and not self._was_served():
            raise ClusterError("folder-not-found", f"there is no folder {folder}: create it, or correct Path")
        if why := smb_conf.problem_with_path(str(folder)):  # The mount point is a part of it.
            raise ClusterError("bad-property", f"Path is {str(folder)!r}: {why}")
        if unknown:
            raise ClusterError("user-not-found", f"Security: {'; '.join(unknown)}")
        server, runs_it = server_at(self.resource), not self.resource.providers("File Server")
        if not runs_it and not server.exists:
            raise ClusterError("no-file-server", "its File Server does not run on this node", retryable=True)
        self.resource.remember({"folder": str(server.folder), "resource": self.resource.id})
        self._server, self._runs_it = server, runs_it
        if runs_it:
            server.start(self.resource)
        self._put()
        with contextlib.suppress(OSError):  # The disk may be full.
            if (marker := self._marker()) is not None:
                marker.touch()

    def _was_served(self) -> bool:
        marker = self._marker()
        return marker is not None and marker.exists()

    def _marker(self) -> Path | None:
        """The file which records that this folder on the group's disk was shared; None for any other folder.

        A user of a parent share can rename or delete such a folder. No other node would have it, so that must not make
        the group fail over, now or at the next start.
        """
        folder, servers = self._folder(), self.resource.providers("File Server")
        if not any(folder.is_relative_to(str(each.MountPoint)) for each in self.resource.providers("Physical Disk")):
            return None
        state = (servers[0] if servers else self.resource).properties.get("StateFolder") or STATE_FOLDER.default
        return on_disk(self.resource, str(state)) / f"served-{hashlib.sha256(bytes(folder)).hexdigest()[:16]}"

    def offline(self) -> None:
        """Take it out; clients of other shares notice nothing."""
        self._end(STOP_GRACE_MS)

    def terminate(self) -> None:
        """The same at once."""
        self._end(0)

    def reload(self, changed: Sequence[str]) -> bool:
        """All but names and places is taken over while it serves."""
        if AT_NEXT_ONLINE & {name.casefold() for name in changed}:
            return False
        if unknown := _unknown(self._values()):
            raise ClusterError("user-not-found", f"Security: {'; '.join(unknown)}")
        self._put()
        return True

    def looks_alive(self) -> bool:
        """Whether the share and its folder are there; new subfolders become shares now."""
        server = self._server
        if server is None or not server.has(self.resource.id):
            return False
        if self._folder().is_dir():
            self.resource.clear_warning("folder")
        elif self._was_served():
            self.resource.raise_warning("folder", f"the folder {self._folder()} is gone; restore it, or change Path")
        else:
            self.resource.log_error(f"the folder {self._folder()} is gone")
            return False
        if self._subfolders() != self._shown:
            self._put()
        self._warn_of_unshared(server)
        return True

    def _warn_of_unshared(self, server: SmbServer) -> None:
        displaced = server.displaced(self.resource.id) if self._shown else {}
        if displaced:
            server.reassign_names()
            displaced = server.displaced(self.resource.id)
        conflicts = [
            f"the folder for {name!r} is not shared: {NAME_TAKEN} ({holder}), so rename one of the two"
            for name, holder in displaced.items()
        ]
        logged, self._logged = self._logged, frozenset()
        for key, problems in (("refused-subfolders", self._refused), ("displaced-subfolders", conflicts)):
            texts, rest = _as_warnings(problems)
            self._logged |= frozenset(rest)
            for problem in rest:
                if problem not in logged:
                    self.resource.log_warning(problem)
            for index in range(WARNINGS_MAX):
                if index < len(texts):
                    self.resource.raise_warning(f"{key}-{index + 1}", texts[index])
                else:
                    self.resource.clear_warning(f"{key}-{index + 1}")

    def is_alive(self) -> bool:
        """Whether the folder can be read, and a server of its own answers; a File Server is asked by itself."""
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):  # looks_alive judges these.
            os.listdir(self._folder())
        return self.looks_alive() and (not self._runs_it or answers(addresses(self.resource)[0]))

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Take the share out of a server that lives on; one that nobody runs any more is forgotten."""
        server = SmbServer(Path(record["folder"]))
        server.remove()
        server.take_out(record["resource"], tell_without_resource)

    def _end(self, grace_ms: int) -> None:
        server, self._server = self._server, None
        if server is not None and self._runs_it:
            server.stop(self.resource, grace_ms)
        elif server is not None and self.resource.reason not in SERVER_ENDS_TOO:
            server.take_out(self.resource.id, self._tell)
        self.resource.forget()

    def _put(self) -> None:
        server = self._server
        if server is None:
            raise ClusterError("not-permitted", "it is being stopped")
        values, folder = self._values(), self._folder()
        names = self._subfolders()
        sections = {str(values["ShareName"]): folder}
        own, self._refused = str(values["ShareName"]).casefold(), []
        for name in names:
            shown = f"{name}$" if values.get("HideSubDirShares") else name
            why = smb_conf.problem_with_name(shown) or smb_conf.problem_with_path(str(folder / name))
            if why or shown.casefold() == own:
                # A warning's text has no two blanks in a row, and would name another folder.
                quoted = repr(name).replace("  ", r"\x20\x20")
                self._refused.append(f"the folder {quoted} is not shared: {why or NAME_TAKEN}")
            else:
                sections[shown] = folder / name
        written = {name: smb_conf.section(name, str(path), values) for name, path in sections.items()}
        server.put(self.resource.id, written)
        self._shown = names
        try:
            server.reload(self._tell)
        finally:
            if self._server is None:
                # It was terminated meanwhile, perhaps before the share was there.
                server.take_out(self.resource.id, tell_without_resource)

    def _subfolders(self) -> tuple[str, ...]:
        wanted = self.resource.properties.get("ShareSubDirs") and self._folder().is_dir()
        return tuple(sorted(_folders_in(self._folder()))) if wanted else ()

    def _folder(self) -> Path:
        return on_disk(self.resource, text_property(self.resource, "Path"))

    def _values(self) -> dict[str, PropertyValue]:
        return complete_private(self.info, {name: self.resource.properties[name] for name in self.resource.properties})

    def _tell(self, words: Sequence[str]) -> object:
        return self.resource.run(words, limit_ms=CONTROL_LIMIT_MS)


def _as_warnings(problems: Sequence[str]) -> tuple[list[str], Sequence[str]]:
    """The texts of warnings that hold whole problems, and the problems for which there is no room."""
    texts: list[str] = []
    for index, problem in enumerate(problems):
        if texts and len(texts[-1]) + len(problem) < WARNING_LENGTH_MAX:
            texts[-1] += f"; {problem}"
        elif len(texts) < WARNINGS_MAX - 1:
            texts.append(problem)
        else:
            rest = problems[index:]
            return [*texts, f"{len(rest)} more folders are not shared; the service log names them"], rest
    return texts, ()


def _name_conflict(trial: Trial, name: str, folder: Path | None) -> list[str]:
    """A problem if a running share is renamed to the name of another. It would fail at its next start."""
    for provider in trial.providers("File Server")[:1] if "ShareName" in trial.changed else ():
        state = trial.path_on_disk(str(provider.properties.get("StateFolder") or STATE_FOLDER.default))
        server = SmbServer((state / "smb.conf").resolve().parent) if state is not None else None
        found = server.configured().get(name.casefold()) if server is not None and server.exists else None
        if found is not None and f" path = {folder}\n" not in found[1]:  # With the same folder it is its own.
            return [f"ShareName: the server has a share {name!r} already; choose another name"]
    return []


def _folders_in(folder: Path) -> Iterator[str]:
    with os.scandir(folder) as found:
        for each in found:
            # A symbolic link, which users can make, could lead anywhere on the node.
            if each.is_dir(follow_symlinks=False) and not each.name.startswith(".") and each.name not in NOT_SHARED:
                yield each.name


def _unknown(values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    access = smb_conf.access_of(values)
    return missing(users=access.users, groups=access.groups)
