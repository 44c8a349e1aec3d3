"""The pidfd and memfd calls, which replace those of the standard library."""

import os
import select
import signal
import subprocess

import pytest

from clussvc.system.syscalls import memfd_create, pidfd_getfd, pidfd_open, pidfd_send_signal


def test_pidfd_signals_a_process_and_reports_its_exit():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process, open(pidfd_open(process.pid), "rb", 0) as pidfd:
        assert not os.get_inheritable(pidfd.fileno())
        assert select.select([pidfd], [], [], 0)[0] == []

        pidfd_send_signal(pidfd.fileno(), signal.SIGKILL)

        assert select.select([pidfd], [], [], 30)[0] == [pidfd]
        assert process.wait() == -signal.SIGKILL
        with pytest.raises(ProcessLookupError):
            pidfd_send_signal(pidfd.fileno(), 0)
        with pytest.raises(ProcessLookupError):
            pidfd_open(process.pid)


@pytest.mark.parametrize("inheritable", [False, True])
def test_memfd_can_be_read_through_a_duplicate(inheritable):
    with open(memfd_create("test", inheritable=inheritable), "wb", 0) as file:
        file.write(b"data")

        with (
            open(pidfd_open(os.getpid()), "rb", 0) as pidfd,
            open(pidfd_getfd(pidfd.fileno(), file.fileno()), "rb", 0) as duplicate,
        ):
            assert os.pread(duplicate.fileno(), 10, 0) == b"data"
        assert os.get_inheritable(file.fileno()) == inheritable
