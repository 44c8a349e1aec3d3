"""Password authentication of local accounts through PAM, with rate limiting.

The delay after a wrong password slows brute force attacks without an account lockout. Directory accounts (LDAP) are
reached only through PAM and NSS.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import pwd
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from clussvc.admin.roles import Caller, caller_by_uid

FAILURE_DELAY_S: Final = 2.0
WAIT_S: Final = 15.0
"""How long an attempt waits for its turn."""
PER_ADDRESS_MAX: Final = 4
"""Limit of concurrent attempts from one address. For each account from that address, the limit is one."""
WAITING_MAX: Final = 8

_DISALLOW_NULL_AUTHTOK: Final = 0x1
_FAIL_DELAY: Final = 10
_NO_DELAY: Final = ctypes.CFUNCTYPE(None, ctypes.c_int, ctypes.c_uint, ctypes.c_void_p)(lambda *_: None)
"""Callback that disables PAM's own delay after a failure. That delay would hold the lock that all callers share."""

_pam_lock: Final = threading.Lock()
"""Serializes PAM calls, because not every PAM module is thread-safe."""


class TooManyAttempts(Exception):
    """The attempt was not checked, because the same caller has too many attempts in progress."""


class _FairLimiter:
    """Admits a limited number of threads per key, in order of arrival."""

    def __init__(self, at_once: int) -> None:
        self._at_once = at_once
        self._changed = threading.Condition()
        self._queues: dict[object, list[object]] = {}

    @contextlib.contextmanager
    def take(self, key: object) -> Iterator[None]:
        """Wait for a turn. Raises TooManyAttempts."""
        ticket = object()
        with self._changed:
            queue = self._queues.setdefault(key, [])
            if len(queue) >= self._at_once + WAITING_MAX:
                raise TooManyAttempts
            queue.append(ticket)
        try:
            with self._changed:
                if not self._changed.wait_for(lambda: ticket in queue[: self._at_once], WAIT_S):
                    raise TooManyAttempts
            yield
        finally:
            with self._changed:
                queue.remove(ticket)
                if not queue:
                    del self._queues[key]
                self._changed.notify_all()


_account_limiter: Final = _FairLimiter(1)
_address_limiter: Final = _FairLimiter(PER_ADDRESS_MAX)


def by_password(account: str, password: str, address: str) -> Caller | None:
    """Return the caller with the account's role on this node, or None if it may not sign in.

    A failure delays only further attempts from the same address. Raises TooManyAttempts.
    """
    with _account_limiter.take((address, account)), _address_limiter.take(address):
        name = _check_with_pam(account, password, address) if password and "\0" not in account + password else None
        with contextlib.suppress(KeyError):
            found = pwd.getpwnam(name or "")
            caller = caller_by_uid(found.pw_uid, found.pw_gid)
            if caller.role is not None:
                return replace(caller, who=found.pw_name)
        time.sleep(FAILURE_DELAY_S)
    return None


def is_still_allowed(account: str, address: str) -> bool:
    """Return whether PAM's account rules still accept a signed-in account. Raises TooManyAttempts."""
    return _check_with_pam(account, None, address) is not None


def _check_with_pam(account: str, password: str | None, address: str) -> str | None:
    """Return the account's name according to PAM, or None if refused. Without a password, check only the account."""
    import pamela

    if not _pam_lock.acquire(timeout=WAIT_S):
        raise TooManyAttempts
    try:
        conversation = pamela.new_simple_password_conv([password] if password else [], "utf-8")
        service = "clussvc" if os.path.exists("/etc/pam.d/clussvc") else "login"
        handle, status = pamela.pam_start(service, account, conversation), 0
        try:
            handle.set_item(pamela.PAM_RHOST, address)
            pamela.PAM_SET_ITEM(handle, _FAIL_DELAY, ctypes.cast(_NO_DELAY, ctypes.c_char_p))
            status = 0 if password is None else pamela.PAM_AUTHENTICATE(handle, _DISALLOW_NULL_AUTHTOK)
            status = status or pamela.PAM_ACCT_MGMT(handle, _DISALLOW_NULL_AUTHTOK)
            return None if status else str(handle.get_item(pamela.PAM_USER))
        finally:
            pamela.PAM_END(handle, status)
    except pamela.PAMError, UnicodeError:
        return None
    finally:
        _pam_lock.release()
