"""Runner that executes the steps of a guide on the machines of ``script/lab``, through the lab's command line."""

from __future__ import annotations

import os
import re
import select
import shlex
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster_cli.lab.lab import WaitTimeout
from tests.guides.catalog import Guide
from tests.guides.markup import Checks, Step, parse
from tests.tiers.recording import lab_directories

ROOT = Path(__file__).resolve().parents[2]
FILES = Path(__file__).with_name("files")
COMMAND_TIMEOUT_S = 300.0
WAIT_TIMEOUT_S = 180.0
IS_MEMBER = Checks(expect=('"phase": "member"', '"holds_quorum": true'), wait=True)

# script/lab itself would also build the virtual environment, which the tests already run in.
LAB = (sys.executable, "-m", re.findall(r'python" -m ([\w.]+)', (ROOT / "script/lab").read_text())[0])


class Shell:
    """A long-lived bash on one machine. Like a terminal, it keeps variables and the working directory."""

    def __init__(self, words: list[str], directory: Path, environment: dict[str, str]) -> None:
        self._directory = directory
        self._process = subprocess.Popen(
            words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, cwd=directory, env=environment
        )

    def alive(self) -> bool:
        """Return whether the shell responds. It dies when its machine is powered off."""
        return self._request(":") is not None

    def run(self, command: str, stdin: str) -> tuple[int, str]:
        """Return the exit code and the output of a command."""
        # Each command gets new files, because a daemon that it starts may keep writing to them.
        files = Path(tempfile.mkdtemp(dir=self._directory))
        (files / "command").write_text(command + "\n")
        (files / "in").write_text(stdin)
        (files / "out").touch()
        exit_code = self._request(f"source {files}/command <{files}/in >>{files}/out 2>&1")
        output = (files / "out").read_text(errors="replace")
        assert exit_code is not None, f"the shell died or timed out in: {command}\n{output}"
        return exit_code, output

    def _request(self, line: str) -> int | None:
        try:
            self._process.stdin.write(f"{line}; echo $?\n".encode())
        except BrokenPipeError:
            return None
        ready, _, _ = select.select([self._process.stdout], [], [], COMMAND_TIMEOUT_S)
        reply = self._process.stdout.readline() if ready else b""
        return int(reply) if reply else None

    def close(self) -> None:
        self._process.stdin.close()
        self._process.stdout.close()
        try:
            self._process.wait(5)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


class Runner:
    """Runs guides, and keeps the lab for the next guide that builds on the same cluster."""

    def __init__(self, *, preload: bool) -> None:
        self._preload = preload
        self._lab_server = shlex.join((sys.executable, "-m", "tests.guides.preloaded_lab") if preload else LAB)
        self._directory: Path | None = None
        self._janitor: subprocess.Popen[bytes] | None = None
        self._shells: dict[str, Shell] = {}
        self._last: Guide | None = None
        self._saved: dict[str, str] = {}
        self._started_s = time.monotonic()

    def run(self, guide: Guide) -> None:
        """Establish the prerequisites of a guide, then run its steps. After a failure the lab is not used again."""
        try:
            self._prepare(guide)
            self._saved = {}
            for step in (*parse(guide.setup), *parse(guide.text), *parse(guide.cleanup)):
                self._run_step(guide, step)
        except BaseException:
            self._print_events()
            self._last = None  # The lab stays until the next guide, so that its logs can be kept.
            raise
        self._last = guide

    def _prepare(self, guide: Guide) -> None:
        if guide.after is None:
            self.close()
            self._open()
        elif guide.after is self._last:
            return
        elif guide.after.reset and self._last and self._last.root is guide.after and not self._last.destructive:
            for step in parse(guide.after.reset):
                self._run_step(guide.after, step)
        else:
            self.run(guide.after)

    def _open(self) -> None:
        self._directory = Path(tempfile.mkdtemp(prefix="guide-"))
        lab_directories.append(self._directory)
        self._directory.chmod(0o755)  # Servers run under their own accounts.
        # A lab outlives its caller. This process removes it when its input ends, also if the tests are killed.
        script = f'read -r _; if [ -e "$CLUSSVC_LAB" ]; then {shlex.join(LAB)} down || exit; fi; rm -r "$0"'
        self._janitor = subprocess.Popen(
            ["sh", "-c", script, self._directory],
            stdin=subprocess.PIPE,
            env=self._environment(),
            start_new_session=True,
        )

    def _run_step(self, guide: Guide, step: Step) -> None:
        for machine in step.machines:
            for number, command in enumerate(step.commands, 1):
                checks = step.checks if number == len(step.commands) else Checks()
                where = f"{guide.page}:{step.line} on {machine}"
                if checks.member:
                    self._run_command(where, machine, "cluster --output json /status", "", IS_MEMBER)
                self._run_command(where, machine, self._substitute(guide, command), step.stdin, checks)

    def _substitute(self, guide: Guide, command: str) -> str:
        for old, new in guide.substitutions.items():
            command = command.replace(old, new)
        for word, value in self._saved.items():
            command = re.sub(rf"\b{word}\b", lambda _, value=value: value, command)
        command = command.replace("$LAB_SERVER", self._lab_server).replace("$FILES", str(FILES))
        return command.replace("script/lab ", f"{shlex.join(LAB)} ")

    def _run_command(self, where: str, machine: str, command: str, stdin: str, checks: Checks) -> None:
        deadline_s, pause_s = time.monotonic() + WAIT_TIMEOUT_S, 0.5
        while True:
            print(f"[{time.monotonic() - self._started_s:5.1f} s] {machine}$ {command}")
            exit_code, output = self._shell(machine).run(command, stdin)
            problem = checks.problem(exit_code, output)
            if not problem or not checks.wait or time.monotonic() > deadline_s:
                break
            # Back off, because each attempt starts a Python process.
            time.sleep(pause_s)
            pause_s = min(pause_s * 1.5, 3.0)
        print(output, end="")
        if problem:
            raise (WaitTimeout if checks.wait else AssertionError)(f"{where}: {problem}\n$ {command}\n{output}")
        self._saved |= {word: re.search(pattern, output, re.MULTILINE)[1] for word, pattern in checks.save}

    def _shell(self, machine: str) -> Shell:
        if machine in self._shells and not self._shells[machine].alive():
            self._shells.pop(machine).close()
        if machine not in self._shells:
            words = ["bash", "--norc"] if machine == "host" else [*LAB, "on", machine, "bash", "--norc"]
            self._shells[machine] = Shell(words, self._directory, self._environment())
            self._shells[machine].run("export CLUSSVC_WAIT=yes", "")  # Readers type the commands at a terminal.
            if machine == "host":
                # It sees this computer's files, so keep it away from a cluster service that may run here.
                self._shells[machine].run(f"export CLUSSVC_SOCKET={self._directory}/none", "")
            elif self._preload:
                server = shlex.join([sys.executable, "-P", str(FILES.with_name("preloaded_cli.py"))])
                self._shells[machine].run(f"source {FILES}/preloaded-cli {server}", "")
        return self._shells[machine]

    def _environment(self) -> dict[str, str]:
        # A proxy is unreachable from the lab, and XDG_CONFIG_HOME would put certificates outside it.
        dropped = re.compile(r"CLUSSVC_.*|XDG_.*|PG.*|.*_proxy", re.IGNORECASE)
        kept = {name: value for name, value in os.environ.items() if not dropped.fullmatch(name)}
        # Stand-ins are installed in the /usr/local/bin of a machine, and the cluster service must find them first.
        path = f"/usr/local/bin:{os.environ['PATH']}:/usr/sbin:/sbin"
        return kept | {"CLUSSVC_LAB": str(self._directory / "lab"), "PATH": path}

    def _print_events(self) -> None:
        if self._directory is not None:
            words = [*LAB, "on", "NODE1", "cluster", "events", "/limit:25"]
            subprocess.run(words, env=self._environment(), timeout=COMMAND_TIMEOUT_S, check=False)

    def close(self) -> None:
        """Shut the lab down and delete its files."""
        while self._shells:
            self._shells.popitem()[1].close()
        self._last = None
        if self._janitor is not None:
            janitor, self._janitor, self._directory = self._janitor, None, None
            janitor.stdin.close()
            assert janitor.wait(COMMAND_TIMEOUT_S) == 0, "the lab could not be removed"
