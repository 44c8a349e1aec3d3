"""Configuration check: runs ``check_config``, a server's own checker, on values that are not in effect yet."""

from __future__ import annotations

import contextlib
import os
import pwd
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, Protocol

from clussvc.model.aliases import resolve_alias
from clussvc.model.errors import ClusterError, exception_text
from clussvc.model.monitor_messages import PropertyValue, ProviderSpec
from clussvc.model.resources.config_check import CANNOT_CHECK, ConfigCheck, Remark
from clussvc.model.resources.traits import DISK_KIND
from clussvc.plugin import masking
from clussvc.plugin.sdk.finished_command import FinishedCommand
from clussvc.plugin.sdk.signatures import CHECK_CONFIG, has_parameters
from clussvc.system.guarded import GuardedPath, trees
from clussvc.system.process.launch import Launch
from clussvc.system.process.run_as import RunAs

__all__ = ["CANNOT_CHECK", "ConfigCheck", "Trial", "has_checker", "run_check"]

CHECK_TIMEOUT_S: Final = 8.0
"""Total timeout for all commands of one check of stored values."""
CHANGE_TIMEOUT_S: Final = 18.0
"""The same for a change, which a timeout refuses. The reply must arrive within the 25 s of a node query."""
OUTPUT_BYTES_MAX: Final = 16_384
PROBLEMS_MAX: Final = 20
PROBLEM_LENGTH_MAX: Final = 1_000


class TrialProvider:
    """A resource that the checked one depends on. Its properties are also attributes."""

    def __init__(self, spec: ProviderSpec) -> None:
        self.name, self.type, self.properties = spec.name, spec.type, spec.private

    def __getattr__(self, name: str) -> PropertyValue:
        for known, value in vars(self).get("properties", {}).items():
            if known.casefold() == name.casefold():
                return value  # type: ignore[no-any-return]
        raise AttributeError(f"the {self.type} {self.name!r} has no property {name!r}")


class Trial:
    """A temporary directory, a way to run commands, and facts about the resource that is being checked.

    ``folder`` is the directory. ``name`` and ``node`` are the names of the resource and of this node. ``changed`` names
    the properties that are being set, and is empty in validation. ``online`` is true if the resource runs on this node,
    so that its disk is mounted.
    """

    def __init__(self, check: ConfigCheck, folder: Path, limit_s: float = CHECK_TIMEOUT_S) -> None:
        self.name, self.changed, self.online = check.name, check.changed, check.online
        self.folder = GuardedPath(folder)
        self.node = check.node
        self._providers = check.providers
        self._deadline_s = time.monotonic() + limit_s
        self.remarks: list[str] = []
        self._warnings: list[str] = []
        self._timeout: ClusterError | None = None

    def remark(self, kind: Remark, text: str = "") -> None:
        """Report something about a change without refusing it. Ignored when stored values are validated."""
        if self.changed:
            self.remarks.append(kind.encode(text))

    def report_disk_protection(self, protected: bool) -> None:
        """Report whether the claimed disks will be protected; see ``Resource.report_disk_protection``.

        Otherwise a new disk needs fence devices, or the administrator's consent.
        """
        if protected:
            self.remark(Remark.PROTECTED)

    def warn(self, *texts: str) -> None:
        """Report values that work but are unsafe, at a change and in validation."""
        self._warnings += texts
        self.remarks[:] = [remark for remark in self.remarks if not remark.startswith(Remark.UNSAFE.encode(""))]
        self.remarks.append(Remark.UNSAFE.encode(". ".join(self._warnings)))

    def providers(self, type_name: str) -> tuple[TrialProvider, ...]:
        """Return the dependencies of this type, nearest first. A new resource has none yet."""
        wanted = resolve_alias(type_name, {each.type.casefold() for each in self._providers}).casefold()
        exact = [each for each in self._providers if each.type.casefold() == wanted]
        others = [each for each in self._providers if each.stands_for.casefold() == wanted and each not in exact]
        return tuple(map(TrialProvider, exact + others))

    def path_on_disk(self, path: str) -> GuardedPath | None:
        """Resolve a relative path against the nearest disk. Return None if it is relative and there is no disk yet."""
        if path.startswith("/"):
            return GuardedPath(os.path.normpath(path))
        point = next((each.properties.get("MountPoint") for each in self.providers(DISK_KIND)), None)
        return GuardedPath(os.path.normpath(os.path.join(str(point), path))) if point else None

    def write(self, name: str, text: str) -> GuardedPath:
        """Write a file into the temporary directory, readable only by its owner."""
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o600)
        path.write_text(text, encoding="utf-8")
        return path

    def give_to(self, user: str) -> None:
        """Make a user the owner of the temporary directory and of everything in it so far."""
        account = _account(user)
        with self.folder.in_parent() as (parent, name):
            trees.give_away(parent, name, (account.pw_uid, account.pw_gid))

    def run(
        self, words: Sequence[str], *, user: str = "", environment: Mapping[str, str] | None = None, folder: str = ""
    ) -> FinishedCommand:
        """Run a command and kill whatever it leaves in its process group.

        Raises ClusterError(``cannot-check``) if it cannot be started or does not finish in time.

        The result has ``status`` and ``output``. All commands together have 18 s, or 8 s in validation.
        """
        identity = _identity(user)
        variables = {**RunAs(user=user).environment(), **(environment or {})}
        launch = Launch(argv=list(map(str, words)), directory=str(folder or self.folder), environment=variables)
        # A checker that AppArmor confines needs a rule for its output too, so keep that with its other files.
        with tempfile.TemporaryFile(dir=self.folder) as output:  # unguarded: its parent is root's
            try:
                launch = launch.for_another_user() if user else launch
                # unguarded: another user enters the directory itself, unless only root controls the path
                process = subprocess.Popen(
                    launch.argv,
                    cwd=launch.directory,
                    env=launch.environment,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    start_new_session=True,
                    **identity,
                )
            except OSError as error:
                raise ClusterError(CANNOT_CHECK, f"{words[0]} cannot be run: {error.strerror}") from error
            try:
                status = process.wait(max(0.0, self._deadline_s - time.monotonic()))
            except subprocess.TimeoutExpired as error:
                self._timeout = ClusterError(CANNOT_CHECK, f"{words[0]} did not finish in time", retryable=True)
                raise self._timeout from error
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                process.wait()
            return FinishedCommand(status=status, output=masking.read_tail(output, OUTPUT_BYTES_MAX).strip())


def _account(user: str) -> pwd.struct_passwd:
    try:
        return pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except KeyError:
        raise ClusterError(CANNOT_CHECK, f"there is no user {user}") from None


def _identity(user: str) -> dict[str, Any]:
    account = _account(user) if user else None
    if account is None or account.pw_uid == os.geteuid():
        return {}
    groups = os.getgrouplist(account.pw_name, account.pw_gid)
    return {"user": account.pw_uid, "group": account.pw_gid, "extra_groups": groups}


class CheckedType(Protocol):
    """The class of a resource type, as far as a configuration check uses it."""

    @property
    def reports_reload(self) -> bool: ...

    def check_config(self, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]: ...

    def has_config_checker(self, values: Mapping[str, PropertyValue]) -> bool: ...


def has_checker(of_type: CheckedType, values: Mapping[str, PropertyValue]) -> bool:
    """Return whether the type has a ``check_config`` that applies to these values."""
    return has_parameters(of_type.check_config, *CHECK_CONFIG) and of_type.has_config_checker(values)


def timeout_of(check: ConfigCheck) -> float:
    """Return the seconds that the commands of this check may take."""
    return CHANGE_TIMEOUT_S if check.changed else CHECK_TIMEOUT_S


def _judge(of_type: CheckedType, check: ConfigCheck, trial: Trial) -> Sequence[str]:
    """Call the checker. A timeout stays one, even if the checker has caught it or has wrapped it in another error."""
    try:
        problems = of_type.check_config(check.values, trial)
        if isinstance(problems, Iterator):
            problems = list(problems)
    except Exception as error:
        if trial._timeout is not None:
            raise trial._timeout from None
        if any(isinstance(cause, subprocess.TimeoutExpired | TimeoutError) for cause in (error, error.__cause__)):
            raise ClusterError(CANNOT_CHECK, "the checker did not finish in time", retryable=True) from error
        raise
    if not problems and trial._timeout is not None:
        raise trial._timeout
    return problems or trial.remarks


def run_check(of_type: CheckedType, check: ConfigCheck, limit_s: float | None = None) -> tuple[str, ...]:
    """Return the problems that the type's checker finds, or else its remarks (see ``split_remarks``).

    Raises ClusterError(``cannot-check``) if it cannot judge, which is ``retryable`` after a timeout.
    """
    if not (of_type.reports_reload and check.changes_running) and not has_checker(of_type, check.values):
        return ()
    try:
        with tempfile.TemporaryDirectory(prefix="clussvc-check-", ignore_cleanup_errors=True) as directory:
            # A checker may run as the server's user. That may come to own the inner directory, but cannot replace it.
            folder = GuardedPath(directory, "files")
            folder.mkdir()
            folder.chmod(0o711)
            folder.parent.chmod(0o711)
            trial = Trial(check, folder, timeout_of(check) if limit_s is None else limit_s)
            found = _judge(of_type, check, trial)
    except ClusterError as error:
        if error.code == CANNOT_CHECK:
            raise
        found = [error.message]
    except Exception as error:
        # A defect in a checker must not keep an administrator from changing the configuration.
        raise ClusterError(CANNOT_CHECK, f"the checker failed: {exception_text(error)}") from error
    problems = [found] if isinstance(found, str) else list(found or ())
    lines = [" ".join(str(problem).split()) for problem in problems[:PROBLEMS_MAX] if problem]
    return tuple(masking.head(line, PROBLEM_LENGTH_MAX) for line in lines)
