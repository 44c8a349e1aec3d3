"""The ``cluster`` command, with the syntax of cluster.exe.

click handles the Unix-style options (``--output``, ``--socket``, ``--version``). Everything else goes to
:mod:`cluster_cli.execution`.
"""

from __future__ import annotations

import sys

import click

from cluster_cli import render, streams
from cluster_cli.execution import BAD_SYNTAX, execute, exit_code

__all__ = ["BAD_SYNTAX", "execute", "exit_code", "main"]


@click.command(
    add_help_option=False,
    context_settings={"ignore_unknown_options": True, "allow_extra_args": True, "help_option_names": []},
)
@click.option("--output", type=click.Choice(["text", "table", "json", "yaml"]), default="text")
@click.option("--socket", "socket_path", type=click.Path(), default=None)
@click.option("--complete", is_flag=True)
@click.version_option(package_name="clussvc", prog_name="cluster")
@click.argument("words", nargs=-1, type=click.UNPROCESSED)
def main(output: str, socket_path: str | None, complete: bool, words: tuple[str, ...]) -> None:
    """Administer a cluster with the syntax of cluster.exe."""
    streams.prepare()
    if complete:
        from cluster_cli.completion import candidates

        sys.stdout.writelines(f"{render.printable(each)}\n" for each in candidates(words, socket_path))
        return
    sys.exit(execute(words, json=output in ("json", "yaml"), socket_path=socket_path, yaml=output == "yaml"))


if __name__ == "__main__":
    main()
