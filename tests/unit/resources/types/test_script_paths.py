"""A stored path of a bundled script outlives the installation that it points into."""

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.templates import SCRIPTS
from clussvc.resources.types.script.loader import load_script, read_script

PACKAGE = "/usr/lib/clussvc/0.2.0-1/lib/python3.11/site-packages/resource_scripts"
PIP = "/opt/clussvc/lib/python3.9/site-packages/resource_scripts"


@pytest.mark.parametrize("directory", [PACKAGE, PIP, PIP.replace("/lib/", "/0.6.0/lib/")])
def test_bundled_script_is_found_under_its_former_path(directory):
    assert (SCRIPTS / "redis.py").read_bytes() == read_script(f"{directory}/redis.py")
    # This script starts its own file as the server.
    assert str(SCRIPTS / "web_server.py") == load_script(f"{directory}/web_server.py").names["__file__"]


@pytest.mark.parametrize("path", [f"{PACKAGE}/mine.py", "/srv/missing/resource_scripts/redis.py"])
def test_no_other_script_is_replaced(path):
    with pytest.raises(ClusterError, match=path):
        read_script(path)
