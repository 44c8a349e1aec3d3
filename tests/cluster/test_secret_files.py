"""A secret file goes with its resource, also on a node that was down."""

from cluster_cli.lab.lab import eventually


def test_a_node_that_missed_the_deletion_removes_the_file(cluster, tmp_path):
    first, _, third = cluster.lab.nodes
    source, key = tmp_path / "source", tmp_path / "tls.key"
    source.write_text("private key")

    def run(*words):
        done = first.cluster(*words)
        assert done.returncode == 0, done.stdout + done.stderr

    run("group", "create", "KEYED")
    program = ("CommandLine=/bin/sleep 1000", "User=root")
    run("resource", "create", "Keyed", "--group", "KEYED", "--type", "Generic Application", *program)
    run("resource", "add-file", "Keyed", str(key), str(source), "--secret")
    run("group", "start", "KEYED", "--on", "NODE3")
    run("group", "stop", "KEYED")
    third.crash()
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up", "NODE3": "Down"}, on=first)
    eventually(lambda: first.cluster("resource", "delete", "Keyed", "--force").returncode == 0, "it is deleted")
    run("group", "delete", "KEYED", "--force")
    assert key.read_text() == "private key"

    third.boot()
    third.start_service()
    cluster.wait_all_up()

    eventually(lambda: not key.exists(), "the file is removed")
