"""What a script learns of the cluster around it: the address below it, changed properties, and why it is to change."""

from __future__ import annotations

import textwrap

from laboratory.formation import GROUP, Cluster
from laboratory.lab import VIP, eventually


def test_a_script_knows_where_it_stands(cluster: Cluster) -> None:
    """It takes a change over while it runs, and goes with its group to the next node."""
    first, second, _ = cluster.lab.nodes
    diary, script = cluster.lab.folder / "diary.txt", cluster.lab.folder / "diary.py"
    script.write_text(
        textwrap.dedent(
            f"""
            def note(resource, what):
                with open({str(diary)!r}, "a") as file:
                    file.write(f"{{what}} {{resource.node_name}} {{resource.reason.value}}\\n")
            def online(resource):
                note(resource, "online at " + resource.provider("IP Address").Address)
            def reload(resource, changed):
                note(resource, f"reload {{changed[0]}}={{resource.Size}}")
            def offline(resource):
                note(resource, "offline")
            def looks_alive(resource):
                return True
            is_alive = looks_alive
            """
        )
    )

    def told(*lines: str) -> None:
        eventually(lambda: diary.exists() and lines == tuple(diary.read_text().splitlines()), f"the diary says {lines}")

    cluster.command("res", "Diary", "/create", f"/group:{GROUP}", "/type:Generic Script")
    cluster.command("res", "Diary", "/priv", f"ScriptFilepath={script}", "Size=1:dword")
    cluster.command("res", "Diary", "/adddep:WEB Server")
    cluster.command("res", "Diary", "/online", "/wait:60")
    online = f"online at {VIP} {first.name} Administrator"
    told(online)

    cluster.command("res", "Diary", "/priv", "Size=2:dword")
    reload = f"reload Size=2 {first.name} Administrator"
    told(online, reload)

    cluster.command("group", GROUP, f"/moveto:{second.name}", "/wait:60")
    told(online, reload, f"offline {first.name} Move", f"online at {VIP} {second.name} Move")
    cluster.command("res", "Diary", "/offline", "/wait:60")
    cluster.command("res", "Diary", "/delete")
