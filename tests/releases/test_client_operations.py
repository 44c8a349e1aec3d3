"""Today's client runs the steps of operations itself against nodes of release 0.3.0."""

from __future__ import annotations

from pathlib import Path

from clussvc.admin.client import connect
from cluster_cli.lab.lab import Lab
from cluster_cli.main import execute
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.releases.released import RELEASES, released


def test_a_rolling_restart_a_deletion_and_an_apply_work_at_level_2(directory: Path, capsys) -> None:
    with Lab(directory=directory, nodes=3) as lab:
        for node in lab.nodes:
            node.release = released(RELEASES[2].commit)
        ConsistentCluster(lab).form(LONG_LEASE)

        def run(*words: str) -> str:
            code = execute(words, json=False, socket_path=str(lab[2].socket))
            output = "".join(capsys.readouterr())
            assert code == 0, output
            return output

        run(f"/export:{directory}/empty.yaml")
        for name in ("ONE", "TWO"):
            run("group", name, "/create", "/prop", "GroupType=parallel")
            application = ("/type:Generic Application", "/priv", "CommandLine=/bin/sleep 600")
            run("res", f"{name} App", "/create", f"/group:{name}", *application)
            run("group", name, "/online", "/wait:60")

        assert run("group", "ONE", "/restart", "/wait:60").count("Restarting") == 3
        run("group", "ONE", "/delete", "/withresources", "/yes")
        run(f"/apply:{directory}/empty.yaml", "/prune", "/yes")

        with connect(socket_path=str(lab[2].socket)) as client:
            assert client.call("Cluster", "version")["level"] == 2
            assert [row["name"] for row in client.call("Group", "status")] == ["Cluster Group"]
