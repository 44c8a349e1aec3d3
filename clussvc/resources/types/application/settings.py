"""The properties that Generic Application and Container share: their declarations, parsers and validation."""

from __future__ import annotations

import re
import shlex
import signal
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.user_input import program_hooks
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, files_in, parse_item
from clussvc.model.user_input.program_values import account_of as account_of
from clussvc.model.user_input.program_values import in_directory as in_directory
from clussvc.model.user_input.program_values import text_of as text_of
from clussvc.model.user_input.programs import (
    ENVIRONMENT,
    LIVENESS_CHECK,
    READINESS_CHECK,
    RELOAD_REQUEST,
    RELOAD_SIGNAL,
    SECRET_ENVIRONMENT,
)
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.types.base import Resource, values_of
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.application import checks
from clussvc.resources.types.application.http_options import STATUSES, check_http_options
from clussvc.resources.types.application.interpreters import script_of
from clussvc.resources.types.health.http_headers import CHECK_HEADERS
from clussvc.resources.types.health.remote import SHARED_PORT_PROPERTY
from clussvc.system.guarded import GuardedPath
from clussvc.system.process import limits

Values = Mapping[str, PropertyValue]

CPUS_MAX: Final = 1_024
PRIVILEGED_PORTS: Final = "PrivilegedPorts"
HOUR_MS: Final = 3_600_000
_ACCOUNT: Final = r"[^\s:-][^\s:]*( [^\s:]+)*"
"""A user or group. Those of a directory may have spaces, as in ``domain users``."""
_CHECK_FORMS: Final = "http://..., https://..., tcp://HOST:PORT or a command"


def _text(name: str, doc: str, **traits: Any) -> PropertyInfo:
    return PropertyInfo(name=name, kind="S", doc=doc, level=3, **traits)


def _number(name: str, minimum: int, maximum: int, doc: str, **traits: Any) -> PropertyInfo:
    return PropertyInfo(name=name, kind="D", minimum=minimum, maximum=maximum, doc=doc, level=3, **traits)


SHARED_PROPERTIES: Final = (
    _text("User", "The user that runs the program, by name or number. If unset: root, or the image's user."),
    _text("Group", "Its primary group, by name or number. If unset: that of the user."),
    _number(PRIVILEGED_PORTS, 0, 1, "1: that user may bind ports below 1024, such as 80 and 443."),
    PropertyInfo(name=SECRET_ENVIRONMENT, kind="M", secret=True, doc="Like Environment, but secret.", level=3),
    _text("StopSignal", "The signal that asks the main process to stop, such as SIGQUIT."),
    _text(RELOAD_SIGNAL, "The signal that 'cluster resource reload' sends to the main process, such as SIGHUP."),
    _number(
        "MemoryLimit",
        1,
        1 << 22,
        "MB of memory for all its processes together. The kernel kills one beyond it.",
        unit="MiB",
    ),
    _text("CpuLimit", "The processor time for all its processes together, in cores or percent: 1.5 or 150%."),
    _number("OpenFilesLimit", 8, 1 << 30, "How many files each of its processes may have open."),
    _text(READINESS_CHECK, f"The resource is online only once this passes: {_CHECK_FORMS}.", syntax="command"),
    _text(LIVENESS_CHECK, f"The program is restarted when this no longer passes: {_CHECK_FORMS}.", syntax="command"),
    _number(
        "CheckInterval", 100, HOUR_MS, f"Milliseconds between two attempts. If unset: {checks.INTERVAL_MS}.", unit="ms"
    ),
    _number(
        "CheckTimeout",
        100,
        HOUR_MS,
        f"Milliseconds after which an attempt fails. If unset: {checks.TIMEOUT_MS}.",
        unit="ms",
    ),
    CHECK_HEADERS,
    SHARED_PORT_PROPERTY,
    PropertyInfo(
        name="CheckStatus",
        kind="S",
        doc=f"The statuses that pass an HTTP check, such as 200,204. If unset: {STATUSES}.",
        level=4,
    ),
    _number("CheckFailures", 1, 1_000, f"Consecutive failed attempts that fail a check. If unset: {checks.FAILURES}."),
    _number(
        "StartTimeout", 1, 86_400, "Seconds in which the checks must first pass. If unset: PendingTimeout.", unit="s"
    ),
    PropertyInfo(
        name=FILES, kind="M", doc="Files written before each start; 256 KiB at most, with the secret ones.", level=3
    ),
    PropertyInfo(
        name=SECRET_FILES, kind="M", secret=True, doc="Like ConfigFiles, but secret, and with mode 0600.", level=3
    ),
    PropertyInfo(name=RELOAD_REQUEST, kind="D", doc="Counts the reloads. Set automatically.", state="runtime", level=3),
)


def environment_of(values: Values) -> dict[str, str]:
    """Return the variables, including the secret ones."""
    items = (item for name in (ENVIRONMENT, SECRET_ENVIRONMENT) for item in listed(values, name))
    return dict(item.partition("=")[::2] for item in items)


def signal_of(values: Values, name: str) -> signal.Signals | None:
    """Return the signal in a property, or None if it is not set. Raises ValueError."""
    text = text_of(values, name).upper()
    if not text:
        return None
    for known in signal.Signals:
        if text in (known.name, known.name.removeprefix("SIG"), str(known.value)):
            return known
    raise ValueError(f"{name} is {values[name]!r}; give a signal such as SIGTERM, SIGHUP or SIGUSR1")


def cpu_percent(values: Values) -> int:
    """Return CpuLimit in percent of one core; 0 if it is not set. Raises ValueError."""
    text = text_of(values, "CpuLimit")
    if not text:
        return 0
    amount = re.fullmatch(r"([0-9]{1,7}(?:\.[0-9]*)?|\.[0-9]+) ?(%|m|)", text)
    percent = round(float(amount[1]) * {"": 100, "%": 1, "m": 0.1}[amount[2]]) if amount else 0
    if not 1 <= percent <= 100 * CPUS_MAX:
        raise ValueError(f"CpuLimit is {text!r}; give 0.01 to {CPUS_MAX} cores, as in 1.5 or 150%")
    return percent


def warn_if_exposed(resource: Resource, argv: Sequence[str]) -> None:
    """Log a warning if a program runs as root, although another user can replace it, its script or its directory."""
    values = values_of(resource)
    if account_of(values)[0] not in ("", "root", "0"):
        return
    directory = in_directory(values, "")
    program = in_directory(values, argv[0]) if "/" in argv[0] else ""
    script = script_of(argv, directory, environment_of(values).get("PATH"))
    for path in filter(None, (directory, program, script)):
        if exposure := GuardedPath(path).exposure():
            resource.log_warning(f"the program runs as root and uses {path}, but {exposure}. Set its property User")
            return


def limit_resources(resource: Resource) -> None:
    """Apply the limits on memory and processor time to the processes that are started from now on."""
    values = values_of(resource)
    memory_mb, percent = int(text_of(values, "MemoryLimit") or 0), cpu_percent(values)
    if memory_mb or percent:
        resource.limit_processes(memory_bytes=memory_mb << 20, cpu_percent=percent)


def unenforceable_limits(values: Values) -> list[str]:
    """Return a sentence for each limit that this node cannot enforce."""
    controllers = {"MemoryLimit": limits.MEMORY, "CpuLimit": limits.CPU}
    problems = (limits.limit_problem(controller) for name, controller in controllers.items() if values.get(name))
    return list(filter(None, problems))


def problems_in(values: Values) -> Iterator[str]:
    """Yield a sentence for each wrong value of a shared property. None quotes a variable's value or a file."""
    for parse in (
        lambda: _check_signal(values, "StopSignal"),
        lambda: _check_signal(values, RELOAD_SIGNAL),
        lambda: cpu_percent(values),
        lambda: checks.parse_check(values, READINESS_CHECK),
        lambda: checks.parse_check(values, LIVENESS_CHECK),
        lambda: check_http_options(values),
        lambda: _check_files(values),
        lambda: _check_hooks(values),
    ):
        try:
            parse()
        except ValueError as error:
            yield str(error)
    for name, pattern in (("User", f"({_ACCOUNT}(:{_ACCOUNT})?)?"), ("Group", f"({_ACCOUNT})?")):
        if not re.fullmatch(pattern, text_of(values, name)):
            yield f"{name} is {values[name]!r}; give one name or number"
    if ":" in text_of(values, "User") and text_of(values, "Group"):
        yield "User names a group too; leave that out, or unset Group"
    yield from variable_problems(values, SECRET_ENVIRONMENT)


def variable_problems(values: Values, name: str) -> Iterator[str]:
    """Yield a sentence for each malformed item in a list of variables."""
    for number, item in enumerate(listed(values, name), 1):
        if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*=[^\0]*", item):
            yield f"{name}: item {number} must be NAME=VALUE, with only letters, digits and _ in the name"


def _check_signal(values: Values, name: str) -> None:
    number = signal_of(values, name)
    if number is signal.SIGSTOP or (number is signal.SIGKILL and name == RELOAD_SIGNAL):
        raise ValueError(f"{name} is {values[name]!r}, which no program can handle; give another signal")


def _check_files(values: Values) -> None:
    for name in (FILES, SECRET_FILES):
        try:
            for item in listed(values, name):
                parse_item(item)
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    seen = set()
    for name, file in files_in(values):
        path = in_directory(values, file.path)
        if path in seen:
            raise ValueError(f"{name}: {file.path} is declared twice; remove one of them")
        if path.startswith(("/proc/", "/sys/")):
            raise ValueError(f"{name}: {file.path} belongs to the kernel; give the path of an ordinary file")
        seen.add(path)


def _check_hooks(values: Values) -> None:
    for name in (program_hooks.PREPARE_COMMAND, program_hooks.RELEASE_COMMAND):
        try:
            shlex.split(text_of(values, name))
        except ValueError as error:
            raise ValueError(f"{name} cannot be split into words: {error}") from None
