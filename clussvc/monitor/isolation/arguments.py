"""Conversion of the arguments of scripts and types to plain values, in the caller's thread.

Scripts are not type-checked. Every function raises ClusterError(``bad-argument``) for a value that it cannot convert.
"""

from __future__ import annotations

import json
import math
import os
import reprlib
from collections.abc import Mapping
from numbers import Real
from typing import Any, Final

import msgspec

from clussvc.model.errors import ClusterError
from clussvc.model.messages import encodable

VALUE_BYTES_MAX: Final = 1 << 19
"""Size limit of an argument that is sent to the service. No larger one fits into an entry of the Raft log."""
DESCRIPTOR_MAX: Final = 2**31 - 1


def wrong(name: str, value: object, wanted: str) -> ClusterError:
    """Return the error for an argument. It does not quote text or containers, which may hold a password."""
    is_short = value is None or isinstance(value, float) or (isinstance(value, int) and value.bit_length() <= 64)
    shown = repr(value) if is_short else f"this {type(value).__name__}"
    return ClusterError("bad-argument", f"{name} must be {wanted}, not {shown}")


def system_text(name: str, value: Any) -> str:
    """Convert a string, bytes or a path to text that can be passed to the kernel."""
    try:
        encoded = os.fsencode(value)
    except TypeError:
        raise wrong(name, value, "a string") from None
    except UnicodeError:
        raise wrong(name, value, "valid Unicode") from None
    if b"\0" in encoded:
        raise wrong(name, value, "a string without NUL characters")
    return os.fsdecode(encoded)


def environment(variables: Any) -> dict[str, str]:
    """Convert environment variables."""
    if not hasattr(variables, "keys"):
        raise wrong("environment", variables, "a dict of strings")
    converted = {}
    for key, value in dict(variables).items():
        name = system_text("the name of an environment variable", key)
        converted[name] = system_text(f"the environment variable {reprlib.repr(name)}", value)
    return converted


def check_duration(name: str, value: object) -> None:
    """Check a number of milliseconds."""
    if (isinstance(value, float) and math.isnan(value)) or not isinstance(value, Real):
        raise wrong(name, value, "a number of milliseconds")


def age_ms(name: str, value: float) -> int:
    """Return a number of milliseconds as an integer from 0 to one day."""
    check_duration(name, value)
    return int(max(0, min(value, 86_400_000)))


def check_error_classes(name: str, value: object) -> None:
    """Check a tuple for an ``except`` clause."""
    classes = value if isinstance(value, tuple) else (None,)
    if not all(isinstance(kind, type) and issubclass(kind, Exception) for kind in classes):
        raise wrong(name, value, "a tuple of exception classes")


def check_function(name: str, value: object) -> None:
    """Check a callback."""
    if not callable(value):
        raise wrong(name, value, "a function")


def descriptor(value: Any) -> int:
    """Convert a file descriptor, or an object that has one. That of a closed socket is -1."""
    number = value.fileno() if hasattr(value, "fileno") else value
    if not isinstance(number, int) or not -1 <= number <= DESCRIPTOR_MAX:
        raise wrong("fd", value, "a file descriptor")
    return int(number)


def undo_record(record: Mapping[str, Any]) -> dict[str, Any]:
    """Return an undo record as it will be read back."""
    try:
        return dict(json.loads(json.dumps(dict(record))))
    except (TypeError, ValueError, RecursionError) as error:
        raise ClusterError("bad-argument", f"record must be a dict that JSON can represent: {error}") from None


def sendable[T](name: str, value: T, declared: Any) -> T:
    """Return a value of the ``declared`` type as the service will decode it. A malformed report would make the service
    replace the monitor.
    """
    try:
        encoded = msgspec.msgpack.encode(value, enc_hook=encodable)
        if len(encoded) > VALUE_BYTES_MAX:
            raise wrong(name, value, f"at most {VALUE_BYTES_MAX} bytes long")
        decoded: T = msgspec.msgpack.decode(encoded, type=declared)
    except (msgspec.MsgspecError, TypeError, ValueError, OverflowError, RecursionError) as error:
        raise ClusterError("bad-argument", f"{name} is not valid: {error}") from None
    return decoded
