"""A script in the cluster.exe syntax goes on after a warning, but never after one about a loss of data."""

import pytest

from tests.cli.next_steps.user import SERVER

CANCELLED = 1223 % 256


@pytest.mark.parametrize("line", ["cluster group {app} /moveto:n2", "cluster node n1 /pause /drain"])
def test_a_script_loses_data_only_with_yes(user, line):
    user.create()
    user.access.warn(SERVER, "move-loses-data:cache", "the cache is not saved")

    user.run(line, exits=(CANCELLED,))
    assert user.online_on() == "n1"

    user.run(f"{line} /yes")
    assert user.online_on() != "n1"
