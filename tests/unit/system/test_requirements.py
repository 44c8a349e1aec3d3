"""The service names an unsupported Python or kernel, with the remedy, before it touches any file."""

import errno
import os
import subprocess
import sys

import pytest

from clussvc.service.main import main
from clussvc.system import syscalls
from clussvc.system.requirements import check_platform

NO_SUCH_CALL = 100_000


def run_service(preparation, config):
    program = f"import sys; {preparation}; from clussvc.service.main import main; sys.exit(main(sys.argv[1:]))"
    argv = [sys.executable, "-c", program, "run", "--config", config]
    return subprocess.run(argv, capture_output=True, text=True, check=False)


def test_old_python_is_named(tmp_path):
    done = run_service("sys.version_info = (3, 9, 18)", tmp_path / "node.toml")

    assert done.returncode == 1
    assert f"needs Python 3.15 or newer, but {sys.executable} is Python 3.9. Install" in done.stderr


def test_incomplete_python_is_named(tmp_path):
    done = run_service("sys.modules.update(_sqlite3=None, _ctypes=None, _ssl=None)", tmp_path / "node.toml")

    assert done.returncode == 1
    assert "was built without ctypes, sqlite3, ssl. Install" in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize("command", ["run", "create --cluster C --address 127.0.0.1"])
def test_kernel_without_pidfds_is_named(command, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(syscalls, "_SYS_PIDFD_OPEN", NO_SUCH_CALL)
    data = [] if command == "run" else ["--data", str(tmp_path / "data"), "--socket", str(tmp_path / "socket")]

    assert main([*command.split(), "--config", str(tmp_path / "node.toml"), *data]) == 1

    message = capsys.readouterr().err
    assert os.uname().release in message and "(pidfd_open: " in message and "Use Linux 5.3 or newer" in message
    assert not (tmp_path / "node.toml").exists() and not (tmp_path / "data").exists()


def test_lack_of_descriptors_is_not_blamed_on_the_kernel(monkeypatch):
    def exhausted(name):
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(syscalls, "memfd_create", exhausted)

    check_platform()
