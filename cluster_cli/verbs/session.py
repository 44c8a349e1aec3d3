"""The session of a Linux-style command: its progress line, its output and its exit code."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import FAILURES, STATUS_PENDING, UsageError, report_of
from cluster_cli import streams
from cluster_cli.cluster_exe import execution
from cluster_cli.commands.services import running
from cluster_cli.output import render, terminal
from cluster_cli.session import ProgramSession
from cluster_cli.verbs import errors, waiting
from cluster_cli.verbs.errors import ExitCode
from cluster_cli.verbs.progress import Progress

DETAIL_TIMEOUT_S: Final = 1.0


class LinuxSession(ProgramSession):
    """A session with the common options of the Linux style."""

    def __init__(self, common: Mapping[str, Any]) -> None:
        self._output, self._no_wait = common["output"], common.get("no_wait")
        force, timeout_s = bool(common.get("force")), common.get("timeout")
        if self._no_wait and (common.get("wait") or timeout_s is not None):
            raise UsageError("--no-wait cannot be combined with --wait or --timeout.")
        has_wait_option = bool(self._no_wait or common.get("wait") or timeout_s is not None)
        is_change = "wait" in common and not common.get("dry_run")
        waits_by_default = is_change and not has_wait_option and waiting.waits_by_default()
        super().__init__(
            target=common["cluster"],
            socket_path=common["socket"],
            linux=True,
            json=self._output != "text",
            reason=common.get("reason") or "",
            whatif=bool(common.get("dry_run")),
            force=force,
            confirmed=force,
            watches_programs=bool(common.get("wait")) or waits_by_default,
            waits=has_wait_option or waits_by_default,
            waits_by_default=waits_by_default,
            timeout_s=0 if self._no_wait else timeout_s,
            print_progress=self._print_progress,
        )
        self.refuse_instead_of_asking()
        self._progress = Progress(sys.stderr)
        self._announced: set[str] = set()
        self._paint = terminal.painter(sys.stdout)

    def paint(self, text: str, tone: str) -> str:
        return self._paint(text, tone)

    def busy(self, label: str) -> None:
        self._progress.start(label)

    def announce(self, sentence: str) -> None:
        if self.json or self.whatif or sentence in self._announced:
            return
        self._announced.add(sentence)
        self._progress.stop()
        streams.print_error(f"Note: {sentence}")

    def relay_output(self, stdout: str, stderr: str) -> bool:
        if self.json:
            return False
        for stream, text in ((sys.stdout, stdout), (sys.stderr, stderr)):
            print(terminal.printable(text) if stream.isatty() else text, end="", file=stream, flush=True)
        return True

    def watch(self, operation: str, name: str) -> None:
        def detail() -> str:
            try:
                with connect(
                    self.target, socket_path=self.socket_path, call_timeout_s=DETAIL_TIMEOUT_S, plain=True
                ) as client:
                    return str(client.wait_for(operation, name, limit_s=0)["why"])
            except ClusterError, CommandRefused:
                return ""  # The command's own connection reports such a failure.

        self._progress.detail = detail

    def _print_progress(self, line: str) -> None:
        """Put the announcement of an action, one line that ends with dots, into the progress line. Print all else."""
        if line.rstrip().endswith("...") and "\n" not in line.strip():
            self._progress.start(line.strip())
        else:
            self._progress.stop()
            streams.print_progress(line)

    def finish(self, command: Callable[[], Screen], reworded: Callable[[Report], str]) -> int:
        """Run the command, print its output, notes and error, and return the exit code. Raises UsageError.

        ``reworded`` may return a better error for an object that does not exist.
        """
        try:
            outcome = self._outcome(command)
            if self.json:
                data = execution.outcome_data(outcome)
                print(execution.as_yaml(data) if self._output == "yaml" else render.as_json(data), flush=True)
            elif isinstance(outcome, Screen) and outcome.text:
                print(terminal.printable(outcome.text), flush=True)
            for note in dict.fromkeys(self.notes):
                if note not in self._announced:
                    streams.print_error(f"Note: {note}")
            if isinstance(outcome, Report) and outcome.code.endswith("-not-found") and (message := reworded(outcome)):
                outcome = replace(outcome, message=message)
            exit_code = self._exit_code(outcome)
            return outcome.exit_code if isinstance(outcome, Screen) and outcome.exit_code else exit_code
        except BrokenPipeError:
            sys.stdout = None  # The reader (head, less) closed the pipe. That is not a failure.
            return ExitCode.SUCCESS
        finally:
            self.close()

    def _outcome(self, command: Callable[[], Screen]) -> Screen | Report:
        try:
            return running.run(self, command)
        except FAILURES as error:
            if isinstance(error, UsageError) and not self.json:
                raise
            report = report_of(error)
        except KeyboardInterrupt:
            self._progress.stop()
            if self.sent and self.request:
                streams.print_error(
                    "\nNote: Interrupting does not undo the change. For its result, run: cluster status"
                )
            raise
        finally:
            self._progress.stop()
        if self.request and report.code in ("outcome-unknown", "connection-lost"):
            return replace(execution.with_outcome_advice(report, self.request), code="outcome-unknown", status=1460)
        return report

    def _exit_code(self, outcome: Screen | Report) -> ExitCode:
        if isinstance(outcome, Screen):
            if self._no_wait and outcome.status == STATUS_PENDING:
                return ExitCode.SUCCESS
            outcome = Report(code="failed", status=outcome.status, message=outcome.failure)
        if outcome.message:
            errors.print_failure(outcome.message)
        return errors.exit_code(outcome)
