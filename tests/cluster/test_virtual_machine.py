"""A guest on three machines: it runs on through every planned move, and is started anew when its machine is lost."""

from laboratory.guest import Guest
from laboratory.lab import eventually
from tests.adapters.servers.test_virtual_machine import needs_qemu


@needs_qemu
def test_it_is_moved_while_it_runs(cluster):
    lab, guest = cluster.lab, Guest(cluster.lab.folder)
    first, second, third = lab.nodes
    for node in lab.nodes:
        lab.node_ip(node, "link add guests up type bridge")
    made = (f"disks={guest.disk}", "memory=16", "bridges=guests")
    cluster.command("group", "VM", "/create", "/template:virtual-machine", *made)
    cluster.command("res", "VM Machine", "/priv", "Accelerator=tcg", f"Options={guest.options}")
    cluster.command("group", "VM", f"/setowners:{second.name},{third.name}")

    def cards():
        return [node for node in lab.nodes if node.up and node.run("ip", "link", "show", "master", "guests").stdout]

    for words, owner in ((f"/online:{second.name}", second), (f"/moveto:{third.name}", third), ("/move", second)):
        cluster.command("group", "VM", words, "/wait:60")
        assert (guest.runs(), cards()) == (["booted"], [owner]), cluster.command("events")

    second.crash()
    eventually(lambda: cluster.resource_states(first)["VM Machine"] == "Online" and guest.life()[1:], "it boots again")
    cluster.command("group", "VM", "/offline", "/wait:60")
    assert (guest.life(), cards()) == (["booted", "booted", "shut down"], [])
    cluster.command("res", "VM Machine", "/delete")
    cluster.command("group", "VM", "/delete")
