"""OCF agents: a Pacemaker group on a promoted clone is imported, brought online, moved and failed over."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, Node, eventually
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.skipif(
    not Path("/usr/lib/ocf/resource.d/heartbeat").is_dir(), reason="needs the package resource-agents"
)

ADDRESS = f"{NETWORK}.202"
LINK = "/run/old-link"
STATE = "/run/old-state"
CIB = """<cib><configuration><resources><group id="old">
<primitive id="old_ip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="a">
  <nvpair id="b" name="ip" value="{address}"/><nvpair id="c" name="cidr_netmask" value="24"/>
  <nvpair id="d" name="arp_count" value="1"/></instance_attributes></primitive>
<primitive id="old_link" class="ocf" provider="heartbeat" type="symlink"><instance_attributes id="e">
  <nvpair id="f" name="link" value="{link}"/><nvpair id="g" name="target" value="/usr/bin/sleep"/>
  </instance_attributes></primitive>
</group>
<master id="copies"><primitive id="copy" class="ocf" provider="heartbeat" type="Stateful"><instance_attributes id="h">
  <nvpair id="i" name="state" value="{state}"/></instance_attributes></primitive></master>
</resources><constraints>
<rsc_colocation id="j" rsc="old" with-rsc="copies" with-rsc-role="Master" score="INFINITY"/>
<rsc_order id="k" first="copies" first-action="promote" then="old" then-action="start"/>
</constraints></configuration></cib>"""


def has_address(node: Node) -> bool:
    return ADDRESS in node.run("ip", "-4", "-o", "address").stdout


def test_a_group_of_agents_moves_and_fails_over(cluster: Cluster) -> None:
    first, second, third = cluster.lab.nodes
    file = cluster.lab.directory / "cib.xml"
    file.write_text(CIB.format(address=ADDRESS, link=LINK, state=STATE))
    cluster.command("import", str(file), "/yes")
    try:
        cluster.command("group", "copies", "/online", "/wait:60")
        cluster.command("group", "old", f"/online:{first.name}", "/wait:60")
        assert has_address(first)

        cluster.command("group", "old", f"/moveto:{second.name}", "/wait:60")
        assert has_address(second)
        assert not has_address(first)
        assert [node.run("test", "-L", LINK).returncode for node in (first, second)] == [1, 0]
        assert [node.run("cat", STATE).stdout.strip() for node in (first, second)] == ["slave", "master"]

        second.crash()
        eventually(lambda: has_address(first) or has_address(third), "another node has the address", timeout_s=60)
    finally:
        for group, resources in (("old", ("old_link", "old_ip", "copy-leader")), ("copies", ("copy",))):
            cluster.command("group", group, "/offline", "/wait:60")
            for resource in resources:
                cluster.command("res", resource, "/delete")
            cluster.delete_group(group)


def test_refusals_name_only_the_wrong_property(cluster: Cluster) -> None:
    node, file = cluster.lab.nodes[0], cluster.lab.directory / "redis.xml"
    file.write_text(
        '<cib><configuration><resources><master id="m"><meta_attributes id="a">'
        '<nvpair id="b" name="notify" value="false"/></meta_attributes>'
        '<primitive id="r" class="ocf" provider="heartbeat" type="redis"/></master></resources></configuration></cib>'
    )
    assert "would refuse the import: Property MetaAttributes of" in cluster.command("import", str(file))

    create = "res", "B", "/create", "/group:Cluster Group", "/type:OCF Agent", "/priv"
    for given, name in (("bogus=1", "bogus"), ("MetaAttributes=notify=false", "MetaAttributes")):
        done = node.cluster(*create, "Agent=redis", given)
        assert f"Property {name} of resource 'B'" in done.stdout + done.stderr
