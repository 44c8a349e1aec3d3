"""The guide for two machines. Each node gets a stand-in fence agent that switches the other lab machine."""

from tests.guides.catalog import Guide, new_lab, run

_AGENT = 'sed -e "/^lab=/s|@LAB@|${{HOME%/*}}|" -e s/NODE2/{peer}/g $FILES/fence-agent'
_INSTALL = " | install /dev/stdin /usr/local/bin/fence_ipmilan"

GUIDES = (
    Guide(
        page="how-to/quorum.md#two-node-clusters",
        needs=("/usr/sbin/fence_ipmilan",),
        setup=new_lab("--nodes 2 --cluster loopback")
        + run("NODE1", _AGENT.format(peer="NODE2") + _INSTALL)
        + run("NODE2", _AGENT.format(peer="NODE1") + _INSTALL)
        + run("NODE1 wait expect='Voting nodes +NODE1, NODE2'", "cluster /quorum")
        + run("NODE1", "cluster group WEB /create")
        + run(
            "NODE1",
            'cluster res "WEB IP" /create /group:WEB /type:"IP Address" /priv Address=10.77.0.200 SubnetMask=24',
            "cluster group WEB /online:NODE1 /wait:60",
        ),
    ),
)
