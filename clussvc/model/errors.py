"""The product's exception type, for external failures and protocol violations.

There are three kinds of errors, and only one is an exception:

* A broken invariant is an ``assert``. It terminates the process, and the other nodes recover.
* A refusal is a value, a :class:`~clussvc.model.reports.Report`.
* A failure of a file, a socket or a peer is a :class:`ClusterError`.
"""

from __future__ import annotations

ERROR_CODE_VARIABLE = "CLUSSVC_ERROR_CODE"
"""If ``cluster`` sets this in the environment of ``clussvc``, that ends its error output with ``NAME=code``."""


class ClusterError(Exception):
    """Something outside this process failed, is damaged or violated the protocol.

    ``code`` is a stable identifier for programs, such as ``journal-damaged``. ``message`` names the object and the
    remedy. ``retryable`` means that the same call may succeed later without intervention. ``remote`` means that the
    peer is at fault.
    """

    def __init__(self, code: str, message: str, *, retryable: bool = False, remote: bool = False) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.retryable = retryable
        self.remote = remote

    def __str__(self) -> str:
        return f"{self.message} [{self.code}]"


class ProgramCrashed(ClusterError):
    """A program that another supervisor runs has ended by its own fault, which counts towards a crash loop."""


def error_text(error: BaseException) -> str:
    """Return what an expected exception says, without an error number or a code."""
    if isinstance(error, ClusterError):
        return error.message
    if not isinstance(error, OSError) or not error.strerror:
        return str(error)
    paths = " -> ".join(f"'{path}'" for path in (error.filename, error.filename2) if path is not None)
    return f"{error.strerror}: {paths}" if paths else str(error.strerror)


def is_expected(error: object) -> bool:
    """Return whether an exception reports a failure of the outside world, so that its class would explain nothing."""
    if isinstance(error, TimeoutError | ConnectionError):
        return bool(str(error))
    return isinstance(error, ClusterError) or (isinstance(error, OSError) and bool(error.strerror))


def exception_text(error: BaseException) -> str:
    """Return what any exception says, with its class if it may be a bug."""
    return error_text(error) if is_expected(error) else f"{type(error).__name__}: {error}"
