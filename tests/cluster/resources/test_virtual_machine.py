"""Virtual machine on three nodes: the guest keeps running through planned moves, and is rebooted after a node
failure.
"""

from cluster_cli.lab.lab import eventually
from tests.adapters.resources.types.vm.test_virtual_machine import needs_qemu
from tests.lab.vm_guest import Guest


@needs_qemu
def test_live_migration_and_restart_after_a_crash(cluster):
    lab, guest = cluster.lab, Guest(cluster.lab.directory)
    first, second, third = lab.nodes
    for node in lab.nodes:
        lab.node_ip(node, "link add guests up type bridge")
    made = (f"disks={guest.disk}", "memory=16", "bridges=guests")
    cluster.command("group", "VM", "/create", "/template:virtual-machine", *made)
    cluster.command("res", "VM Machine", "/priv", "Accelerator=tcg", f"Options={guest.options}")
    cluster.command("group", "VM", f"/setowners:{second.name},{third.name}")

    def cards():
        return [node for node in lab.nodes if node.up and node.run("ip", "link", "show", "master", "guests").stdout]

    for args, owner in ((f"/online:{second.name}", second), (f"/moveto:{third.name}", third), ("/move", second)):
        cluster.command("group", "VM", args, "/wait:60")
        assert (guest.runs(), cards()) == (["booted"], [owner]), cluster.command("events")

    second.crash()
    eventually(
        lambda: cluster.resource_states(first)["VM Machine"] == "Online" and guest.lifecycle()[1:],
        "the guest boots again",
    )
    cluster.command("group", "VM", "/offline", "/wait:60")
    assert (guest.lifecycle(), cards()) == (["booted", "booted", "shut down"], [])
    cluster.command("res", "VM Machine", "/delete")
    cluster.command("group", "VM", "/delete")
