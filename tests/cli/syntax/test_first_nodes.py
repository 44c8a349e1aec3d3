"""The commands that set up the first nodes name the next step."""

import subprocess
import sys

from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]


def test_a_creation_that_fails_at_ssh_names_the_way_without_ssh(run, tmp_path):
    stand_in = {"CLUSSVC_SSH": "sh -c 'echo Connection refused; exit 255'", "CLUSSVC_CERTS": str(tmp_path / "certs")}

    result = run("create NEW --hosts first,second", env=stand_in)

    assert result.exit_code
    assert "first: Connection refused" in result.stderr
    assert "'cluster create NEW --address IP'" in result.stderr and "'cluster node add NAME'" in result.stderr


def test_a_creation_on_this_machine_names_the_command_that_adds_nodes(tmp_path):
    paths = [f"--{option}={tmp_path / option}" for option in ("config", "data", "socket")]
    options = ["--cluster=NEW", "--node=NODE1", "--address=127.0.0.1", "--profile=loopback", "--quorum=majority"]

    output = subprocess.check_output(
        [sys.executable, "-m", "clussvc.service.main", "create", *options, *paths], text=True, timeout=60
    )

    assert "cluster node add NAME" in output
