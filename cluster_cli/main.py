"""The ``cluster`` command as a click program.

:mod:`cluster_cli.routing` selects the syntax. For that of cluster.exe, click handles only the Unix-style options
(``--output``, ``--socket``, ``--version``), and everything else goes to :mod:`cluster_cli.cluster_exe.execution`.
"""

from __future__ import annotations

import sys
from typing import Any

import click

from clussvc.model.errors import ClusterError
from cluster_cli import routing, streams
from cluster_cli.cluster_exe.execution import BAD_SYNTAX, execute, exit_code

__all__ = ["BAD_SYNTAX", "execute", "exit_code", "main"]


class _Program(click.Command):
    """A command that hands Linux-style lines over before it parses anything."""

    def main(self, *args: Any, **kwargs: Any) -> Any:
        try:
            return super().main(*args, **kwargs)
        except ClusterError as error:  # The commands of a plug-in are loaded while a line is being parsed.
            streams.print_error(f"Error: {error.message}")
            sys.exit(1)

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        streams.prepare()
        if routing.is_linux_style(args):
            ctx.exit(routing.run_linux_style(args))
        return super().parse_args(ctx, args)


@click.command(
    cls=_Program,
    add_help_option=False,
    context_settings={"ignore_unknown_options": True, "allow_extra_args": True, "help_option_names": []},
)
@click.option("--output", type=click.Choice(["text", "table", "json", "yaml"]), default="text")
@click.option("--socket", "socket_path", type=click.Path(), default=None)
@click.option("--complete", is_flag=True)
@click.version_option(package_name="clussvc", prog_name="cluster")
@click.argument("words", nargs=-1, type=click.UNPROCESSED)
def main(output: str, socket_path: str | None, complete: bool, words: tuple[str, ...]) -> None:
    """Administer a cluster."""
    if complete:
        from cluster_cli import completion

        sys.exit(completion.print_candidates(words, socket_path))
    sys.exit(routing.run_cluster_exe(words, output, socket_path))


if __name__ == "__main__":
    main()
