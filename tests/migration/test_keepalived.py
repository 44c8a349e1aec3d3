"""The cut-over from a real keepalived as its guide describes it, and the imported configuration afterwards."""

import os
import shutil
from dataclasses import replace

import pytest

from tests.guides.catalog import HAPROXY, NODES, Guide, new_lab, run
from tests.guides.test_guides import runner  # noqa: F401


def notified(*states):
    """Return the markup that waits until the notify script on NODE1 has been called for exactly these states."""
    calls = "".join(f"INSTANCE PROXY {state} 150;" for state in states)
    return run(f"NODE1 wait expect='^{calls}$'", "cat /run/notified")


# The first two calls come from keepalived itself, which may also report the states in which it starts.
CUT_OVER = ("MASTER", "STOP", "MASTER", "FAULT", "MASTER")
GUIDE = Guide(
    page="migration/from-keepalived.md",
    setup=new_lab("--cluster loopback")
    + run(
        NODES,
        r"printf 'frontend web\n mode http\n bind :8088\n monitor-uri /health\n' >/run/haproxy.cfg",
        "systemctl restart haproxy",
        r"""printf '#!/bin/sh\n[ $3 != MASTER -a ! -e /run/notified ] || echo -n "$*;" >>/run/notified\n' """
        "| install /dev/stdin /usr/local/bin/vrrp-notify",
    )
    + run("NODE1 wait expect='(?s)( Up.*){3}'", "cluster node"),
    substitutions=HAPROXY | {"systemctl disable --now": "sh $FILES/stop-daemon"},
    cleanup=notified(*CUT_OVER)
    + run("NODE1", "cluster group PROXY /offline /wait:60", "cluster group PROXY /online:NODE1 /wait:60")
    + notified(*CUT_OVER, "BACKUP", "MASTER")
    + run("NODE1", "cluster node drain NODE1 --wait")
    + notified(*CUT_OVER, "BACKUP", "MASTER", "BACKUP")
    + run("NODE1", "cluster node resume NODE1 --wait")
    + run("NODE1 expect=SubnetMask=24", "sed s,/24,/16, /etc/keepalived/keepalived.conf | cluster import -")
    # Without a healthy node the address is offline, and it starts on the first that recovers.
    + run("NODE3 NODE2 NODE1", "systemctl stop haproxy")
    + run("NODE1 wait expect='(?s)(#.*Failed.*){3}'", "cluster group haproxy")
    + run(f"{NODES} wait reject=10.77.0.60", "ip address")
    + run("NODE3", "systemctl restart haproxy")
    + run("NODE1 wait expect='PROXY +NODE3 +Online'", "cluster group PROXY"),
)

WEIGHTED = """
<!-- run NODE1 input expect='is complete' $ cluster import - /node:NODE2 /yes -->
```text
vrrp_track_process balancer {
    process haproxy
    weight -60
}
vrrp_sync_group BOTH {
    group { V4 V6 }
    track_process { balancer }
    track_interface { lo }
}
vrrp_instance V4 {
    state MASTER
    interface eth0
    virtual_ipaddress { 10.77.0.61 }
}
vrrp_instance V6 {
    state MASTER
    interface eth0
    virtual_ipaddress { 2001:db8::61/64 }
}
```
<!-- run NODE1 $ cluster group balancer /online /wait:0; cluster group BOTH /online -->
<!-- run NODE3 wait expect=10.77.0.61/32 expect=2001:db8::61/64 $ ip address -->
<!-- run NODE2 $ systemctl restart haproxy -->
<!-- run NODE2 wait expect=10.77.0.61/32 expect=2001:db8::61/64 $ ip address -->
<!-- run NODE3 NODE2 $ systemctl stop haproxy -->
<!-- run NODE1 wait expect='(?s)(#.*Failed.*){3}' $ cluster group balancer -->
<!-- run NODE1 wait expect='BOTH +NODE. +Online' $ cluster group BOTH -->
"""
"""A sync group with a weighted check prefers a healthy node, and stays online if there is none."""


@pytest.mark.skipif(
    bool(os.geteuid()) or not all(map(shutil.which, ("keepalived", "haproxy", "pgrep", "curl"))),
    reason="needs root, keepalived, haproxy, procps and curl",
)
def test_the_guide_works_as_written(runner):  # noqa: F811
    runner.run(replace(GUIDE, cleanup=GUIDE.cleanup + WEIGHTED))
