"""Runs a fence agent process with a timeout and an output limit.

Each run has its own session. On timeout the agent is killed with all its children, and output beyond the limit is
discarded. An agent that hangs or prints endlessly therefore costs no more than its timeout.
"""

from __future__ import annotations

import contextlib
import math
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.security.redaction import Redactor, texts_of_property
from clussvc.model.security.secrets import MASK, is_secret_parameter
from clussvc.model.security.value_search import LENGTH_MIN
from clussvc.plugin import masking
from clussvc.system.host.distribution import package_hint
from clussvc.system.process.programs import communicate

OUTPUT_BYTES_MAX: Final = 256 * 1024
"""Output kept per stream. The largest agents' metadata is about 12 KB."""
DETAIL_LENGTH_MAX: Final = 300
SEARCH_PATH: Final = "/usr/sbin:/sbin:/usr/local/sbin:/usr/bin:/bin:/usr/local/bin"
"""Directories searched for agents after the service's own PATH."""

_TIMESTAMP: Final = re.compile(r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+\s+")
_ERROR_PREFIX: Final = re.compile(r"^(?:ERROR|CRITICAL)(?::root)?:\s*")
_BOILERPLATE: Final = ("Please use '-h' for usage", "validate-all failed")
"""Lines that the fence-agents library adds to every error."""
_AS_PACEMAKER: Final = {"PCMK_service": "pacemaker-fenced"}
"""Turns off the timeouts of the fence-agents library. Unlike a parameter, it can be given to any agent."""
_REPLY_TIMEOUTS: Final = ("login_timeout", "shell_timeout")
_NEED_POWER_TIMEOUT: Final = ("fence_compute",)
"""Agents that report a failure at once if that timeout is off (fence-agents 4.12)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentRun:
    """The result of one agent run."""

    status: int
    """The exit status, or the negated number of the signal that killed the agent."""
    output: str
    errors: str
    truncated: bool = False
    """Whether the output exceeded the limit."""
    secrets: tuple[str, ...] = field(default=(), repr=False)
    """The secrets among the parameters. The cluster does not know those of a device that is only being tested."""

    @property
    def detail(self) -> str:
        """The exit status and the agent's error text, as one human-readable line."""
        ended = f"exit status {self.status}" if self.status >= 0 else f"killed by signal {-self.status}"
        return f"{ended}: {self.error_text or 'no output'}"

    @property
    def error_text(self) -> str:
        """The agent's error lines, or else its last line of output; empty if it printed nothing."""
        printed = Redactor(self.secrets).by_value(self.errors.strip() or self.output)
        printed = _without_short_secrets(printed, self.secrets)
        lines = [_TIMESTAMP.sub("", _printable(line)) for line in printed.splitlines()]
        lines = [line for line in lines if line and _ERROR_PREFIX.sub("", line) not in _BOILERPLATE]
        errors = [_ERROR_PREFIX.sub("", line) for line in lines if _ERROR_PREFIX.match(line)]
        return masking.head("; ".join(dict.fromkeys(errors) or lines[-1:]), DETAIL_LENGTH_MAX)


def _without_short_secrets(text: str, secrets: Iterable[str]) -> str:
    """Mask the secrets that are too short for a search in any text, where they are a word or follow an option.

    Within another word, the mask would reveal the secret.
    """
    for secret in secrets:
        if secret.strip() and len(secret) < LENGTH_MIN:
            text = re.sub(rf"(?:(?<![^\W_])|(?<=\s-\w)){re.escape(secret)}(?![^\W_])", MASK, text)
    return text


def _printable(line: str) -> str:
    """Replace control characters by spaces."""
    return "".join(character if character.isprintable() else " " for character in line).strip()


def find_agent(agent: str) -> str:
    """Return the full path of an agent. Raises ClusterError(``agent-not-found``)."""
    path = shutil.which(agent, path=os.pathsep.join((os.environ.get("PATH", ""), SEARCH_PATH)))
    if path is None:
        raise ClusterError(
            "agent-not-found",
            f"fence agent {agent!r} was not found on this node; install it (package {package_hint('fence-agents')}) "
            "or give its full path",
        )
    return path


def run_agent(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> AgentRun:
    """Run an agent and wait for it to exit.

    Raises ClusterError: ``agent-not-found``, ``agent-failed`` if it cannot be started, ``agent-timeout``.
    """
    path = find_agent(agent)
    parameters, variables = _without_short_timeouts(agent, parameters, timeout_ms)
    given = "".join(f"{name}={value}\n" for name, value in parameters.items()).encode("utf-8", "surrogateescape")
    # The service may have real-time priority, which its children must not inherit.
    ordinary = shutil.which("chrt")
    argv = [ordinary, "--other", "0", path] if ordinary else [path]
    try:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
            close_fds=True,
            # Use the C locale, because the output of the agent and its helpers is parsed as well as displayed.
            env={**os.environ, **variables, "LC_ALL": "C", "LANGUAGE": ""},
        )
    except OSError as error:
        raise ClusterError("agent-failed", f"fence agent {path} cannot be started: {error.strerror}") from error
    try:
        printed = communicate(process, timeout_ms, OUTPUT_BYTES_MAX, given=given)
    finally:
        # Also kill leftover children. A fence agent has no work to do after it exits.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        status = process.wait()
        for stream in (process.stdin, process.stdout, process.stderr):
            assert stream is not None
            with contextlib.suppress(OSError):
                stream.close()
    if printed is None:
        raise ClusterError("agent-timeout", f"fence agent {agent} did not finish within {timeout_ms} ms and was killed")
    output, errors = printed
    return AgentRun(
        status=status,
        output=output.decode("utf-8", "replace"),
        errors=errors.decode("utf-8", "replace"),
        truncated=OUTPUT_BYTES_MAX in (len(output), len(errors)),
        secrets=tuple(_secrets_in(parameters)),
    )


def _without_short_timeouts(
    agent: str, parameters: Mapping[str, str], timeout_ms: int
) -> tuple[Mapping[str, str], Mapping[str, str]]:
    """Return the parameters and the environment variables with which an agent may use all of ``timeout_ms``.

    By default, agents wait only 3 to 5 s for a reply. Pacemaker turns that off, so configurations rarely raise it. It
    thereby also overrides the timeouts that an administrator has set, which apply here.
    """
    if "disable_timeout" in parameters:
        return parameters, {}
    has_own_timeout = any(name in parameters for name in ("power_timeout", *_REPLY_TIMEOUTS))
    if not has_own_timeout and agent.rpartition("/")[2] not in _NEED_POWER_TIMEOUT:
        return parameters, _AS_PACEMAKER
    defaults = dict.fromkeys(_REPLY_TIMEOUTS, str(math.ceil(timeout_ms / 1000)))
    return {**defaults, **parameters}, {}


def _secrets_in(parameters: Mapping[str, str]) -> Iterator[str]:
    for name, value in parameters.items():
        yield from texts_of_property(name, value, is_secret=is_secret_parameter(name, value))
