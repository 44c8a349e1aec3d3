"""Script context: a script sees its provider's address, changed properties, and the reason for each call."""

from __future__ import annotations

import textwrap

from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import VIP, eventually
from tests.lab.cluster import Cluster


def test_a_script_sees_its_provider_node_and_reason(cluster: Cluster) -> None:
    """The script reloads a changed property while online, and moves with its group."""
    first, second, _ = cluster.lab.nodes
    diary, script = cluster.lab.directory / "diary.txt", cluster.lab.directory / "diary.py"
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

    def wait_for_lines(*lines: str) -> None:
        eventually(
            lambda: diary.exists() and lines == tuple(diary.read_text().splitlines()),
            f"the script has recorded {lines}",
        )

    cluster.command("res", "Diary", "/create", f"/group:{GROUP}", "/type:Generic Script")
    cluster.command("res", "Diary", "/priv", f"ScriptFilepath={script}", "Size=1:dword")
    cluster.command("res", "Diary", "/adddep:WEB Server")
    cluster.command("res", "Diary", "/online", "/wait:60")
    online = f"online at {VIP} {first.name} Administrator"
    wait_for_lines(online)

    cluster.command("res", "Diary", "/priv", "Size=2:dword")
    reload = f"reload Size=2 {first.name} Administrator"
    wait_for_lines(online, reload)

    cluster.command("group", GROUP, f"/moveto:{second.name}", "/wait:60")
    wait_for_lines(online, reload, f"offline {first.name} Move", f"online at {VIP} {second.name} Move")
    cluster.command("res", "Diary", "/offline", "/wait:60")
    cluster.command("res", "Diary", "/delete")
