"""One run of a Linux-style command: its session, the operations that it runs, and its output."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import click

from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report
from clussvc.model.user_input import units
from cluster_cli import execution, render, secret_options, streams
from cluster_cli.grammar.objects import OBJECTS
from cluster_cli.grammar.syntax import Invocation, Option
from cluster_cli.render import Screen
from cluster_cli.session import STATUS_CANCELLED, STATUS_PENDING, CommandFailed, Session, report_of_error
from cluster_cli.verbs import errors, spelling, tables, terminal
from cluster_cli.verbs.errors import ExitCode

DETAIL_TIMEOUT_S: Final = 1.0
_FAILURE_HEADING: Final = re.compile(r"\n*^System error \d+ has occurred \(0x\w+\)\.\n", re.MULTILINE)

OptionValue = Option | str | int | bool | None
"""An option of an operation: complete, only its argument, True if it takes none, or None or False to leave it out."""


class Call:
    """What a command's function gets: the common options, and the means to run operations."""

    def __init__(self, common: Mapping[str, Any]) -> None:
        self._output: str = common["output"]
        self.force = bool(common.get("force"))
        self.dry_run = bool(common.get("dry_run"))
        self._no_wait = bool(common.get("no_wait"))
        self._wait = _wait_option(common)
        self._progress = terminal.Progress(sys.stderr)
        self._failure = "The operation did not succeed."
        """The reason that goes with the status of a screen, if that is not 0."""
        self.paint = terminal.painter(sys.stdout)
        self.exit_code = ExitCode.SUCCESS
        """The exit code if the command does not fail."""
        self.session = Session(
            target=common["cluster"],
            socket_path=common["socket"],
            json=self._output != "text",
            reason=common.get("reason") or "",
            whatif=self.dry_run,
            on_risk="proceed" if self.force else "refuse",
            print_progress=self._print_progress,
        )

    @property
    def waits(self) -> bool:
        """Whether --wait or --timeout was given."""
        return self._wait is not None and not self._no_wait

    @property
    def wait_limit_s(self) -> int | None:
        """The value of --timeout, 0 for --no-wait, or None."""
        return int(self._wait.argument) if self._wait is not None and self._wait.argument else None

    def run(self, object_: str, *names: str | None, **options: OptionValue) -> Screen:
        """Run the operation that ``cluster OBJECT NAME /option:argument ...`` runs.

        The result's text is safe to print, and a list of objects is shown as a table of :mod:`.tables`.
        """
        spec = OBJECTS[object_]
        given = [_option(name.rstrip("_"), value) for name, value in options.items() if _is_given(value)]
        assert all(spec.option(each.name) for each in given), f"{object_} lacks one of the options {[*options]}"
        args = tuple(name for name in names if name is not None)
        invocation = Invocation(cluster=self.session.target, object=object_, args=args, options=tuple(given))
        if self._wait is not None and spec.option("wait"):
            invocation = replace(invocation, options=(*given, self._wait))
        screen = execution.run_command(secret_options.with_files_read(invocation), self.session)
        text, *failure = _FAILURE_HEADING.split(render.printable(screen.text), maxsplit=1)
        if not self.dry_run and tables.fits(object_, screen.data) and not invocation.has("template"):
            text = self.table(object_, screen.data)
        if object_ == "explain":
            text = spelling.with_commands(text)
        self._failure = "".join(failure) or self._failure
        return self.with_difference(replace(screen, text=text))

    def with_difference(self, screen: Screen) -> Screen:
        """Show the numbers in a difference of configurations with their units."""
        if not isinstance(screen.data, dict) or not screen.data.get("values") or self.session.json:
            return screen
        from cluster_cli import differences

        values = screen.data["values"]
        plain, readable = (differences.lines(values, shown) for shown in (None, units.in_difference))
        before, after = (render.printable("\n".join(lines)) for lines in (plain, readable))
        return replace(screen, text=screen.text.replace(before, after, 1))

    def done(self, screen: Screen, sentence: Callable[[], str]) -> Screen:
        """Confirm a change whose operation prints nothing."""
        return screen if screen.text else replace(screen, text=terminal.cell(sentence()))

    def names(self, screen: Screen, label: str) -> Screen:
        """Show the list of objects or names that a change returns as one line."""
        if self.dry_run:
            return screen
        names = [each if isinstance(each, str) else each["name"] for each in screen.data]
        return replace(screen, text=f"{label}: {tables.text(names) or 'none'}")

    def table(self, kind: str, objects: Sequence[Mapping[str, Any]]) -> str:
        """Format a list of objects."""
        return tables.of(kind, objects, self.paint)

    def require_force(self, risk: str) -> None:
        """Refuse a change that is always risky, unless --force or --dry-run was given."""
        if not self.force and not self.dry_run:
            raise CommandFailed(STATUS_CANCELLED, f"{risk} Nothing was changed; add --force to do it.", "needs-force")

    def watch(self, operation: str, name: str) -> None:
        """Show in the progress line what this operation of ``Cluster.progress`` is waiting for."""

        def detail() -> str:
            target, path = self.session.target, self.session.socket_path
            try:
                with connect(target, socket_path=path, call_timeout_s=DETAIL_TIMEOUT_S, plain=True) as client:
                    return str(client.wait_for(operation, name, limit_s=0)["why"])
            except (ClusterError, CommandRefused):
                return ""  # The command's own connection reports such a failure.

        self._progress.detail = detail

    def busy(self, label: str) -> None:
        """Show progress for an operation that reports none by itself."""
        self._progress.start(label)

    def _print_progress(self, line: str) -> None:
        """Put the announcement of an operation, which ends with dots, into the progress line. Print all else."""
        if line.rstrip().endswith("..."):
            self._progress.start(line.strip())
        else:
            self._progress.stop()
            streams.print_progress(line)

    def finish(self, command: Callable[[], Screen]) -> ExitCode:
        """Run the command's function, print its output, notes and error, and return the exit code."""
        try:
            outcome = self._outcome(command)
            failure = outcome if isinstance(outcome, Report) else self._print(outcome)
            if isinstance(outcome, Report) and self.session.json:
                self._print_data(execution.outcome_data(outcome))
            for note in dict.fromkeys(self.session.notes):
                streams.print_error(f"Note: {spelling.with_commands_and_options(note)}")
            if failure is None:
                return self.exit_code
            errors.print_failure(spelling.with_commands_and_options(failure.message))
            return errors.exit_code(failure)
        except BrokenPipeError:
            sys.stdout = None  # The reader (head, less) closed the pipe. That is not a failure.
            return ExitCode.SUCCESS
        finally:
            self.session.close()

    def _outcome(self, command: Callable[[], Screen]) -> Screen | Report:
        try:
            return command()
        except (CommandRefused, CommandFailed) as refused:
            report = refused.report
        except ClusterError as error:
            report = report_of_error(error)
        finally:
            self._progress.stop()
        if self.session.request and report.code in ("outcome-unknown", "connection-lost"):
            remedy = f"Check the outcome on any node with: cluster /outcome:{self.session.request}"
            return replace(report, code="outcome-unknown", status=1460, message=f"{report.message} {remedy}")
        return report

    def _print(self, screen: Screen) -> Report | None:
        """Print the output, and return the failure that goes with it, if any."""
        if self.session.json:
            self._print_data(screen.data)
        elif screen.text:
            print(screen.text, flush=True)
        failure = Report(code="failed", status=screen.status, message=self._failure)
        if errors.exit_code(failure) is ExitCode.SUCCESS or (self._no_wait and screen.status == STATUS_PENDING):
            return None
        return failure

    def _print_data(self, data: object) -> None:
        print(execution.as_yaml(data) if self._output == "yaml" else render.as_json(data), flush=True)


def _wait_option(common: Mapping[str, Any]) -> Option | None:
    timeout_s = common.get("timeout")
    if common.get("no_wait"):
        if common.get("wait") or timeout_s is not None:
            raise click.UsageError("--no-wait cannot be combined with --wait or --timeout.")
        timeout_s = 0
    if timeout_s is not None:
        return Option(name="wait", argument=str(timeout_s))
    return Option(name="wait") if common.get("wait") else None


def _is_given(value: OptionValue) -> bool:
    return value is not None and value is not False


def _option(name: str, value: OptionValue) -> Option:
    if isinstance(value, Option):
        return replace(value, name=name)
    return Option(name=name, argument=None if value is True else str(value))


def joined(items: Iterable[str]) -> str:
    """Join items to the comma-separated list that the operations take."""
    return ",".join(f'"{item}"' if "," in item else item for item in items)
