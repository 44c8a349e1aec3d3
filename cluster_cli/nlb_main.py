"""The ``nlb`` command: controls network load balancing (NLB) clusters with the syntax of nlb.exe.

As with ``cluster``, click handles the Unix-style options and the rest goes to :mod:`cluster_cli.nlb.syntax`. The exit
code is 0 for success, including when a host was already in the requested state. Otherwise it is the low eight bits of
the status in ``--output json``. The statuses 1003 to 1013 are those of nlb.exe; 1004 (not found) gives 236.
"""

from __future__ import annotations

import sys

import click

from clussvc.model.reports import Report
from clussvc.plugin.commands.output.screen import printable
from clussvc.plugin.commands.session import FAILURES, report_of
from cluster_cli import streams
from cluster_cli.cluster_exe.execution import BAD_SYNTAX, exit_code
from cluster_cli.cluster_exe.syntax import SyntaxProblem
from cluster_cli.nlb.syntax import parse, usage
from cluster_cli.output import render
from cluster_cli.session import ProgramSession

BANNER = "NLB Cluster Control Utility of clussvc"


@click.command(
    add_help_option=False,
    context_settings={"ignore_unknown_options": True, "allow_extra_args": True, "help_option_names": []},
)
@click.option("--output", type=click.Choice(["text", "json"]), default="text")
@click.option("--socket", "socket_path", type=click.Path(), default=None)
@click.version_option(package_name="clussvc", prog_name="nlb")
@click.argument("words", nargs=-1, type=click.UNPROCESSED)
def main(output: str, socket_path: str | None, words: tuple[str, ...]) -> None:
    """Control load-balanced clusters with the syntax of nlb.exe."""
    streams.prepare()
    sys.exit(execute(words, json=output == "json", socket_path=socket_path))


def execute(args: tuple[str, ...], *, json: bool, socket_path: str | None = None) -> int:
    """Run one command, print its output, and return the exit code."""
    try:
        invocation = parse(args)
    except SyntaxProblem as problem:
        message = f"{problem.message}\n'nlb help' shows the syntax."
        return _fail(Report(code="bad-syntax", status=BAD_SYNTAX, message=message), json=json)
    if invocation.command == "help":
        print(usage())
        return 0
    session = ProgramSession(target=invocation.target, socket_path=socket_path, json=json)
    for note in invocation.notes:
        session.note(note)
    try:
        from cluster_cli.nlb import commands

        screen = commands.run(invocation, session)
        print(
            render.as_json(screen.data) if json else printable("\n".join(filter(None, [BANNER, screen.text]))),
            flush=True,
        )
        return exit_code(screen.status)
    except FAILURES as error:
        return _fail(report_of(error), json=json)
    except BrokenPipeError:
        # The reader (head, less) closed the pipe. That is not a failure, but nothing more can be written.
        sys.stdout = None
        return 0
    except KeyboardInterrupt:
        return 130
    finally:
        for note in session.notes:
            streams.print_error(f"Note: {note}")
        session.close()


def _fail(report: Report, *, json: bool) -> int:
    if json:
        error = {"code": report.code, "status": report.status, "message": report.message, "fields": report.fields}
        print(render.as_json({"error": error}))
    else:
        streams.print_error(report.message)
    return exit_code(report.status)


if __name__ == "__main__":
    main()
