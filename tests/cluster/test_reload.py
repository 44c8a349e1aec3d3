"""``resource reload`` reports what the node has done."""

from __future__ import annotations

import shutil


def test_a_reload_fails_if_an_unchanged_file_cannot_be_written(cluster):
    first, second, _ = cluster.lab.nodes
    source, directory = cluster.lab.directory / "reload-source", cluster.lab.directory / "reload-files"
    source.write_text("port=1\n")

    def run(*words, exits=0):
        result = first.cluster(*words, timeout_s=90)
        assert result.returncode == exits, result.stdout + result.stderr
        return result.stdout + result.stderr

    values = "CommandLine=sleep 1000", "ReloadSignal=CONT"
    run("group", "create", "RELOAD", "--node", second.name)
    run("resource", "create", "Program", "--group", "RELOAD", "--type", "Generic Application", *values)
    run("resource", "add-file", "Program", str(directory / "app.conf"), str(source))
    run("group", "start", "RELOAD", "--wait")

    shutil.rmtree(directory)
    directory.touch()
    assert "was not reloaded" in run("resource", "reload", "Program", exits=1)

    directory.unlink()
    run("resource", "reload", "Program")
    assert "port=1\n" == (directory / "app.conf").read_text()
    run("status", "RELOAD", "--check")
    run("group", "delete", "RELOAD", "--force")
