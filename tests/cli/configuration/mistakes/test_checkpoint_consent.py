"""A new checkpoint replaces the files of the other nodes, so those that cannot be compared need consent."""

import pytest

from tests.cli.configuration import test_restore
from tests.cli.configuration.linux_style import linux_style

cluster = test_restore.cluster
NEEDS_FORCE = 7
ADD = "resource add-checkpoint Shop /etc/shop.conf"


@pytest.fixture(autouse=True)
def silent_node(cluster):
    cluster("res Shop /create /group:WEB '/type:Generic Application' /priv CommandLine=/bin/true User=nobody")
    cluster.access.replies["NODE2"] = {"silent": "it is unreachable"}


def test_a_possible_owner_that_does_not_answer_may_have_newer_files(cluster):
    assert "NODE2" in linux_style(cluster, ADD, status=NEEDS_FORCE)
    linux_style(cluster, f"{ADD} --force")
    linux_style(cluster, f"{ADD} --encrypted")


@pytest.mark.parametrize("line", ["res Shop /removeowner:NODE2", "res Shop /online"])
def test_other_nodes_and_the_files_of_a_running_resource_need_no_consent(cluster, line):
    cluster(line)
    linux_style(cluster, ADD)
