"""Checkpoints: files outside a group's shared disk follow the group to every node."""

from __future__ import annotations

from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster


def test_files_follow_a_resource(cluster: Cluster) -> None:
    """A move carries the latest contents, and a crash the last saved contents."""
    lab = cluster.lab
    first, second, _ = lab.nodes
    directory = lab.directory / "etc"
    directory.mkdir(exist_ok=True)
    conf, key = directory / "app.conf", directory / "app.key"

    def has(node: Node, text: str) -> bool:
        return node.run("cat", str(conf), str(key)).stdout == text

    def write(node: Node, text: str) -> None:
        assert node.run("sh", "-c", f"printf {text} > {conf}; printf '(key)' > {key}").returncode == 0

    # All lab machines share the host's disk, so give each a private mount of this directory.
    for node in lab.nodes:
        assert node.run("mount", "-t", "tmpfs", "tmpfs", str(directory)).returncode == 0
    write(first, "one")
    cluster.command("res", "Conf", "/create", f"/group:{GROUP}", "/type:Generic Application")
    cluster.command("res", "Conf", "/priv", "CommandLine=sleep 1000")
    cluster.command("res", "Conf", "/online", "/wait:60")
    cluster.command("res", "Conf", f"/addcheckpoints:{conf}")
    assert first.run("ln", "-s", str(conf), f"{directory}/link").returncode == 0
    assert (
        "is a link"
        in (refused := second.cluster("res", "Conf", f"/addcheckpoints:{directory}/link")).stdout + refused.stderr
    )
    cluster.command("res", "Conf", f"/addcheckpoints:{key}")
    eventually(lambda: all(each["bytes"] for each in cluster.query("res", "Conf", "/checkpoints", on=first)), "saved")
    plain_bytes = cluster.query("res", "Conf", "/checkpoints", on=first)[1]["bytes"]
    cluster.command("res", "Conf", f"/addcryptocheckpoints:{key}")
    eventually(
        lambda: cluster.query("res", "Conf", "/cryptocheckpoints", on=first)[0]["bytes"] > plain_bytes, "encrypted"
    )

    def saved() -> bool:
        found = (cluster.query("res", "Conf", option, on=first) for option in ("/checkpoints", "/cryptocheckpoints"))
        return all(each["node"] == first.name for shown in found for each in shown)

    eventually(saved, "both are saved")
    # Removing the checkpoint drops its version, so the unchanged file must be saved again.
    cluster.command("res", "Conf", f"/removecheckpoints:{conf}")
    cluster.command("res", "Conf", f"/addcheckpoints:{conf}")
    eventually(saved, "the checkpoint is saved again")
    write(first, "two")
    cluster.command("group", GROUP, f"/moveto:{second.name}", "/wait:60")
    assert has(second, "two(key)")

    write(second, "three")
    eventually(
        lambda: cluster.query("res", "Conf", "/checkpoints", on=first)[0]["node"] == second.name,
        "the checkpoint is saved",
    )
    second.crash()
    eventually(lambda: any(has(node, "three(key)") for node in lab.nodes if node.up), "another node has what was saved")
    cluster.owner(on=first)
    cluster.command("res", "Conf", "/offline", "/wait:60")
    cluster.command("res", "Conf", "/delete")
    for node in lab.nodes:
        if node.up:
            node.run("umount", str(directory))


def test_an_oversized_checkpoint_moves_only_by_force(cluster: Cluster) -> None:
    first, second, _ = cluster.lab.nodes
    directory = "/run/shop.d"

    def write(name: str, kib: int) -> None:
        line = f"mkdir -p {directory}; head -c {kib}K /dev/urandom > /run/new; mv /run/new {directory}/{name}"
        assert first.run("sh", "-ec", line).returncode == 0

    def shown() -> dict:
        return cluster.query("res", "Shop", "/checkpoints", on=first)[0]

    write("fits", 200)
    cluster.command("group", "SHOP", "/create")
    cluster.command(
        "res", "Shop", "/create", "/group:SHOP", "/type:Generic Application", "/priv", "CommandLine=sleep 999"
    )
    cluster.command("res", "Shop", f"/addcheckpoints:{directory}")
    cluster.command("group", "SHOP", f"/online:{first.name}", "/wait:60")
    eventually(lambda: shown()["bytes"] > 200 << 10, "200 KiB are saved")

    write("large", 400)
    eventually(lambda: "there is room for 262144" in shown()["problem"], "the checkpoint is too large")
    eventually(
        lambda: f"{directory} is not saved" in cluster.command("events"), "the event history records the problem"
    )
    validated = first.cluster("validate", "SHOP")
    assert (validated.returncode != 0, f"{directory} is not saved" in validated.stdout) == (True, True)
    refused = first.cluster("group", "SHOP", f"/moveto:{second.name}", "/wait:60")
    assert (refused.returncode != 0, "would lose data" in refused.stderr) == (True, True)
    cluster.command("group", "SHOP", f"/moveto:{second.name}", "/wait:60", "/yes")
    assert "Shop has lost data" in first.cluster("validate", "SHOP").stdout

    assert second.run("sh", "-c", f"echo edit > {directory}/small").returncode == 0
    cluster.command("group", "SHOP", f"/moveto:{first.name}", "/wait:60")
    assert first.run("ls", directory).stdout.split() == ["fits", "small"]
    assert first.run("sh", "-c", "ls /run/.shop.d.clussvc-kept/*/shop.d").stdout.split() == ["fits", "large"]
    cluster.command("group", "SHOP", "/offline", "/wait:60")
    cluster.command("res", "Shop", "/delete")
    cluster.command("group", "SHOP", "/delete")


def test_a_move_whose_last_save_fails_turns_back(cluster: Cluster) -> None:
    first, second, _ = cluster.lab.nodes
    script = cluster.lab.directory / "grows.sh"
    script.write_text("trap 'head -c 400K /dev/urandom > /run/grows.dat; exit' TERM\nsleep 999 & wait\n")
    assert first.run("touch", "/run/grows.dat").returncode == 0
    cluster.command("group", "GROWS", "/create")
    program = ("/type:Generic Application", "/priv", f"CommandLine=sh {script}")
    cluster.command("res", "Grows", "/create", "/group:GROWS", *program)
    cluster.command("res", "Grows", "/addcheckpoints:/run/grows.dat")
    cluster.command("group", "GROWS", f"/online:{first.name}", "/wait:60")

    moved = first.cluster("group", "GROWS", f"/moveto:{second.name}")

    assert (moved.returncode != 0, "grows.dat is not saved" in moved.stdout + moved.stderr) == (True, True), moved
    assert cluster.query("group", "GROWS", on=first)[0]["node"] == first.name
    assert first.run("truncate", "-s", "1", "/run/grows.dat").returncode == 0
    eventually(lambda: not cluster.query("res", "Grows", "/checkpoints", on=first)[0]["problem"], "it is saved again")
    cluster.command("group", "GROWS", "/offline", "/wait:60")
    cluster.command("res", "Grows", "/delete")
    cluster.command("group", "GROWS", "/delete")


def test_a_path_that_is_added_during_the_start_is_saved(cluster: Cluster) -> None:
    first = cluster.lab.nodes[0]
    script = cluster.lab.directory / "slow.py"
    script.write_text(
        "import os\nrunning = []\n"
        "def online(resource):\n    resource.wait_until(lambda: os.path.exists('/run/slow.conf'), limit_ms=60_000)\n"
        "    running.append(1)\n"
        "def offline(resource):\n    running.clear()\n"
        "def terminate(resource):\n    running.clear()\n"
        "def looks_alive(resource):\n    return bool(running)\n"
        "def is_alive(resource):\n    return bool(running)\n"
    )
    cluster.command("group", "SLOW", "/create")
    cluster.command(
        "res", "Slow", "/create", "/group:SLOW", "/type:Generic Script", "/priv", f"ScriptFilepath={script}"
    )
    first.cluster("group", "SLOW", f"/online:{first.name}", "/wait:0")  # Its status reports the pending start.
    eventually(lambda: "Online Pending" in cluster.command("res", "Slow"), "the resource is starting")

    assert first.cluster("res", "Slow", "/addcheckpoints:/run/slow.conf").returncode == 0
    assert first.run("touch", "/run/slow.conf").returncode == 0

    eventually(lambda: cluster.query("res", "Slow", "/checkpoints", on=first)[0]["bytes"], "the checkpoint is saved")
    cluster.command("group", "SLOW", "/offline", "/wait:60")
    cluster.command("res", "Slow", "/delete")
    cluster.command("group", "SLOW", "/delete")


def test_a_resource_that_is_created_again_starts_with_the_newest_files(cluster: Cluster) -> None:
    first, second, _ = cluster.lab.nodes

    def create() -> None:
        program = ("/type:Generic Application", "/priv", "CommandLine=sleep 999")
        cluster.command("res", "Again", "/create", "/group:AGAIN", *program)
        cluster.command("res", "Again", "/addcheckpoints:/run/again.conf")

    def delete() -> None:
        cluster.command("group", "AGAIN", "/offline", "/wait:60")
        cluster.command("res", "Again", "/delete", "/yes")

    assert first.run("sh", "-c", "printf old > /run/again.conf").returncode == 0
    cluster.command("group", "AGAIN", "/create")
    create()
    cluster.command("group", "AGAIN", f"/online:{first.name}", "/wait:60")
    cluster.command("group", "AGAIN", f"/moveto:{second.name}", "/wait:60")
    assert second.run("sh", "-c", "printf new > /run/again.conf").returncode == 0
    delete()
    cluster.command("group", "AGAIN", f"/moveto:{first.name}", "/wait:60")

    create()
    cluster.command("group", "AGAIN", "/online", "/wait:60")
    cluster.command("group", "AGAIN", f"/moveto:{first.name}", "/wait:60")

    assert first.run("cat", "/run/again.conf").stdout == "new"
    delete()
    cluster.command("group", "AGAIN", "/delete")
