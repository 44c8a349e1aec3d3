"""A client that openapi-python-client generates from the served document."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

pytestmark = pytest.mark.suite("services")

PROGRAM = """
import ssl, sys
from generated import AuthenticatedClient, models
from generated.api.cluster import cluster_change_many
from generated.api.group import get_group_status, group_create, group_move, group_set_properties

url, token, ca = sys.argv[1:]
context = ssl.create_default_context(cafile=ca)
with AuthenticatedClient(url, token, verify_ssl=context, httpx_args={"trust_env": False}) as client:
    for _ in range(2):
        body = models.GroupCreateArguments(name="WEB", reason="CHG-17")
        assert group_create.sync_detailed(client=client, body=body, idempotency_key="deploy-0001").status_code == 200
    body = models.GroupSetPropertiesArguments.from_dict({"name": "WEB", "assigned": {"Priority": 3000}})
    assert group_set_properties.sync(client=client, body=body).notes == []
    changes = [models.BatchItem.from_dict({"request": "group/create", "arguments": {"name": "MAIL"}})]
    cluster_change_many.sync(client=client, body=models.ClusterChangeManyArguments(changes=changes))
    group_move.sync(client=client, body=models.GroupMoveArguments(name="WEB", to="NODE3"))
    print(get_group_status.sync(client=client, name="WEB").result[0].node)
    print(get_group_status.sync(client=client, name="NONE").code)
"""


def test_a_generated_client_administers_the_cluster(server, tmp_path):
    (tmp_path / "openapi.json").write_text(json.dumps(server.with_token().get("openapi.json").body))
    (tmp_path / "config.json").write_text('{"post_hooks": []}')
    options = "--path openapi.json --config config.json --meta none --output-path generated --fail-on-warning"
    subprocess.run(
        [sys.executable, "-m", "openapi_python_client", "generate", *options.split()], cwd=tmp_path, check=True
    )

    argv = [sys.executable, "-c", PROGRAM, f"https://127.0.0.1:{server.port}", server.token(), server.ca]
    assert subprocess.check_output(argv, cwd=tmp_path, text=True).split() == ["NODE3", "group-not-found"]
    config = server.access.config()
    assert config.group_named("WEB").priority == 3000 and config.group_named("MAIL")
