"""``cluster import``: its sources, its checks, and the disabled fence devices that it creates."""

import bz2
import gzip
import json

import click.testing
import pytest

from clussvc.admin.server import AdminServer
from clussvc.diagnostics.validate.redundancy import fencing_findings
from clussvc.model.resources.probes import Activity
from clussvc.system import codec
from cluster_cli.commands.administration import importing
from cluster_cli.lab.cluster import run_cli
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess

WEB = b"node NODE1\nnode NODE2\nnode NODE3\nprimitive web systemd:nginx op monitor interval=10s\n"
FEEDS = b"""
primitive a stonith:fence_apc ip=192.0.2.8 username=u password=hunter2 pcmk_host_map=NODE2:1
primitive b stonith:fence_apc ip=192.0.2.9 username=u password=hunter2 pcmk_host_map=NODE2:1
fencing_topology NODE2: a,b
"""


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def cluster(access, tmp_path):
    places = {"CLUSSVC_SOCKET": str(tmp_path / "socket"), "CLUSSVC_CONFIG": str(tmp_path / "node.toml")}

    def run(line, stdin=b""):
        words = line.split() if isinstance(line, str) else line
        done = click.testing.CliRunner(env=places).invoke(main, words, input=stdin, catch_exceptions=False)
        assert "hunter2" not in done.stdout + done.stderr
        return done

    with AdminServer(access, str(tmp_path / "socket")):
        yield run


@pytest.mark.parametrize("line", ["import -", "import - /yes /whatif", "config import-from - --dry-run"])
def test_a_preview_runs_the_checks_and_changes_nothing(cluster, access, line):
    before = access.config()
    assert "translation is complete" in cluster(line, WEB + FEEDS).stdout
    assert before == access.config()

    cluster("group web /create")
    done = cluster(line, WEB)
    assert "already exists" in done.stdout + done.stderr and (line == "import -") == (done.exit_code == 0)


def test_a_preview_needs_no_cluster(tmp_path):
    (tmp_path / "pe-input-1.bz2").write_bytes(bz2.compress(WEB.decode().encode("utf-8-sig")))
    data = json.loads(run_cli(tmp_path / "none", ["import", str(tmp_path / "pe-input-1.bz2")], as_data=True).stdout)
    assert ("web", True, False) == (data["groups"][0]["name"], data["complete"], data["checked"])


def test_an_incomplete_import_needs_force_in_the_linux_style(cluster, access):
    assert "line 5" in cluster("import -", WEB + b"oops").stdout
    assert "incomplete" in cluster("config import-from -", WEB + b"oops").stderr
    assert not access.config().group_named("web")
    cluster("config import-from - --force", WEB + b"oops")
    assert access.config().group_named("web")


@pytest.mark.parametrize(
    ("data", "problem"),
    [(bz2.compress(b" " * 2000), "larger than"), (bz2.compress(WEB)[:-9], "damaged"), (gzip.compress(WEB), "unpack")],
    ids=["large", "cut", "gzip"],
)
def test_unusable_compressed_input(cluster, monkeypatch, data, problem):
    monkeypatch.setattr(importing, "FILE_BYTES_MAX", 1000)
    done = cluster("import -", data)
    assert 87 == done.exit_code and problem in done.stdout + done.stderr


def test_imported_power_feeds_fence_only_once_both_are_enabled(cluster, access):
    assert 0 == cluster("import - /yes", WEB + FEEDS).exit_code
    assert "hunter2" == access.config().fence_device_named("a-NODE2-1").private["password"]
    cluster("fence a-NODE2-1 /prop Enabled=1")
    assert "same Order is disabled: a-NODE2-1" in cluster("fence").stderr
    assert "NODE2 cannot be fenced" in cluster("node").stderr
    assert "b-NODE2-1 is disabled" in cluster("node fence NODE2 --force").stderr
    assert access.config().nodes[2].up
    assert ["warning"] == [each.level for each in fencing_findings(access.config(), {}) if "disabled" in each.code]
    cluster("/prop FencingRequired=1")
    assert ["fail"] == [each.level for each in fencing_findings(access.config(), {}) if "disabled" in each.code]

    cluster("fence b-NODE2-1 /prop Enabled=1")
    assert 0 == cluster("node NODE2 /fence").exit_code


def test_a_refused_device_leaves_out_all_devices_but_not_the_groups(cluster, access):
    done = cluster("import - /yes", WEB + FEEDS.replace(b"fence_apc", b"fence_none", 1))
    assert "incomplete" in done.stdout and "fence create b-NODE2-1" in done.stdout
    assert access.config().group_named("web") and not access.config().fence_devices


def test_a_keepalived_conf_is_recognized(cluster):
    text = b"vrrp_instance VI_1 {\nstate MASTER\ninterface eth0\nvirtual_ipaddress {\n192.0.2.10/24\n}\n}\n"
    assert "Group VI_1, preferably on NODE2" in cluster("import - /node:NODE2", text).stdout
    assert 87 == cluster("import - /node:NODE2", WEB).exit_code


def test_node_attributes_are_imported(cluster, access):
    assert 0 == cluster("import - /yes", WEB + b"node NODE2 attributes site=a").exit_code
    assert {"site": "a"} == access.config().nodes[2].attributes


def test_adoption_needs_maintenance_mode_and_leaves_no_property_behind(cluster, access):
    cluster("import - /yes", WEB)
    running = codec.to_plain(Activity(text="it runs", replaceable=True))
    access.replies["NODE3"] = {"active": {access.config().resource_named("web").id: running}}
    before = access.config()
    assert "web runs on NODE3" in cluster("config adopt --dry-run").stdout
    assert "not in maintenance mode" in cluster("config adopt").stderr
    assert before == access.config()

    cluster("maintenance on")
    assert 0 == cluster("config adopt web").exit_code
    assert ["web", "NODE3", "Online"] == cluster("group web").stdout.split()[-3:]
    assert before.resource_named("web").private == access.config().resource_named("web").private


def test_the_state_of_agents_is_not_imported(cluster, access):
    done = cluster("import - /yes", WEB + b"node NODE2 attributes site=a master-db=1001 db-data-status=LATEST")
    assert {"site": "a"} == access.config().nodes[2].attributes and "attribute master-db" in done.stdout


def test_a_running_pacemaker_prevents_the_adoption_but_not_its_preview(cluster, access):
    assert "guide to migrating from Pacemaker" in cluster("import - /yes", WEB).stdout
    running = codec.to_plain(Activity(text="it runs", replaceable=True))
    access.replies["NODE3"] = {"active": {access.config().resource_named("web").id: running}}
    access.replies["NODE2"] = {"pacemaker": True}
    cluster("res web /removeowner:NODE2")
    cluster("maintenance on")
    before = access.config()

    preview = cluster("config adopt --dry-run")
    assert 0 == preview.exit_code and "Pacemaker is running on NODE2" in preview.stdout
    assert "two nodes" in preview.stdout
    assert "Pacemaker is running on NODE2" in cluster("config adopt").stderr
    assert "Pacemaker is running on NODE2" in cluster("validate").stdout
    assert "config adopt" in cluster("group start web").stderr
    assert before == access.config()


def test_requiring_fencing_without_usable_devices_is_not_advised_and_warns(cluster):
    assert "cluster /prop FencingRequired=1" not in cluster("import - /yes", WEB + FEEDS).stdout
    warnings = cluster("/prop FencingRequired=1").stderr
    assert "no fence device for NODE1, NODE3" in warnings and "NODE2 cannot be fenced" in warnings


def test_the_preview_warns_of_slow_stops_without_fencing(cluster):
    text = cluster("import -", b"primitive a Dummy\nproperty stonith-enabled=false").stdout
    assert "two nodes" in text and "2.5 s" in text


@pytest.mark.parametrize("text", [b"node NODE1 attributes a=b\n", WEB[:-1] + b" \\\n", WEB[:-1] + b" \\\n\t"])
def test_truncated_input_is_incomplete(cluster, text):
    shown = cluster("import - /yes", text).stdout
    assert "is incomplete" in shown and "groups were created" not in shown


def test_a_prompt_with_an_arrow_is_skipped(cluster):
    assert "Group web" in cluster("import -", b"-> $ pcs resource create web systemd:nginx").stdout


def test_a_missing_agent_is_noted(cluster, access):
    access.replies["NODE2"] = {"missing": ["ocf:nosuch:thing"]}
    assert "not installed on NODE2" in cluster("import -", b"primitive M ocf:nosuch:thing").stdout


def test_a_second_import_explains_how_to_refresh_the_first(cluster):
    cluster("import - /yes", WEB + FEEDS)
    for line in ("import -", "import - /yes"):
        done = cluster(line, WEB + FEEDS)
        text = done.stdout + done.stderr
        assert "cluster group delete" in text
        assert not [each for each in ("another name", "/create", "is complete") if each in text]
    cluster("group delete web")
    assert "is complete" in cluster("import - /yes", WEB + FEEDS).stdout
