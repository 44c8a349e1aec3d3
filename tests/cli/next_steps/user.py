"""An administrator who reads a problem in a command's output, and pastes the command that it suggests."""

from __future__ import annotations

import json
import re
import shlex

import click.testing
import pytest

from tests.cli.test_screens import PROGRAMS
from tests.suggested import copied, shell_words

APP = 'Bob\'s "app" $1'
SERVER = 'Bob\'s "server" $2'
OTHER = "Ann's (other)"
DEVICE = "Bob's PDU"
NAMES = {"app": APP, "server": SERVER, "other": OTHER, "device": DEVICE}
"""The fields that command lines may use."""
STATUS = "cluster status --full"
VALIDATE = "cluster validate"
NOT_CONFIRMED = 7
PATIENCE_MS = 2_000
"""How long a problem must outlast doing nothing, and how long it may outlast its remedy."""

covers = pytest.mark.covers
"""Names the codes of a case. The case fails unless it runs a command that each of them suggests."""


class User:
    """The commands of one cluster. ``world`` is its simulation, if it has one."""

    def __init__(self, access, directory):
        self.access = access
        self.world = getattr(access, "world", None)
        self.view = STATUS
        """The command with which the user looks for problems."""
        self.followed = set()
        variables = {"CLUSSVC_SOCKET": "s", "CLUSSVC_CONFIG": "none", "XDG_CONFIG_HOME": ""}
        self._runner = click.testing.CliRunner(env={name: str(directory / path) for name, path in variables.items()})

    def run(self, *lines, exits=(0,)):
        """Run command lines with the fields of NAMES, and return the output of the last."""
        for line in lines:
            result = self._invoke([word.format(**NAMES) for word in shlex.split(line)], exits)
        return result.stdout

    def _invoke(self, words, exits):
        result = self._runner.invoke(PROGRAMS[words[0]], words[1:], catch_exceptions=False)
        assert exits is None or result.exit_code in exits, f"{shlex.join(words)}: {result.exit_code} {result.output}"
        return result

    def wait(self, duration_ms=PATIENCE_MS):
        if self.world is not None:
            self.world.run_for(duration_ms)

    def create(self, settings="", *, group="{app}", resource="{server}", node="n1", start=True):
        """Create a group with one program."""
        place = "" if "Parallel" in settings else f"--node {node}"
        self.run(f"cluster group create {group} {place} {settings}")
        self.run(f"cluster resource create {resource} --group {group} --type 'Generic Application' CommandLine=true")
        if start:
            self.run(f"cluster group start {group}")

    def create_other(self, settings="", **options):
        self.create(settings, group="{other}", resource="'{other} server'", **options)

    def create_device(self, settings="", *, name="{device}"):
        """Create a fence device for n2."""
        self.run(f"cluster fence create {name} --node n2 --agent fence_ipmilan ip=192.0.2.9 {settings}")

    def problems(self):
        """Return the problems that the view lists."""
        data = json.loads(self.run(f"{self.view} --output json", exits=None))
        parts = data if isinstance(data, list) else [data]
        rows = [row for part in parts for row in part.get("problems", [part])]
        return [row for row in rows if row.get("level") != "pass"]

    def steps(self, code, node=None):
        """Return the next steps of the problems with this code."""
        rows = [row for row in self.problems() if row["code"] == code and node in (None, row["node"])]
        return [row.get("next_step") or row.get("remedy", "") for row in rows]

    def suggestion(self, code, start, node=None):
        """Return the command that the screen suggests for a problem."""
        steps = [step for step in self.steps(code, node) if start in step]
        assert steps, f"no {code} suggests {start!r}:\n{self.run(self.view, exits=None)}"
        assert steps[0] in self.run(self.view, exits=None)
        self.followed.add(code)
        return copied(steps[0], start)

    def paste(self, line, *, exits=(0,), on=None, confirms=False, **placeholders):
        """Run a suggested command. The simulator stands in for systemd, on the node ``on``."""
        for name, value in placeholders.items():
            line = re.sub(rf"\b{name}\b", shlex.quote(value), line)
        if line == "systemctl restart clussvc":
            self.world.stop_service(on)
            self.world.run_until(lambda: not self.world.node(on).alive)
        if line in ("systemctl start clussvc", "systemctl restart clussvc"):
            self.world.start(on)
            return ""
        if confirms:
            assert "add --force" in self._invoke(shell_words(line), (NOT_CONFIRMED,)).output
            line += " --force"
        return self._invoke(shell_words(line), exits).output

    def fix(self, code, start="cluster ", *, node=None, patience_ms=PATIENCE_MS, **options):
        """Check that the problem stays while nothing is done, and ends after its command."""
        self.wait(patience_ms)
        line = self.suggestion(code, start, node)
        self.paste(line, **options)
        self.wait(patience_ms)
        assert not self.steps(code, node), f"after {line}:\n{self.run(self.view, exits=None)}"

    def inspect(self, code, cause, start="cluster ", *, node=None, **options):
        """Check that the problem's command shows the cause."""
        line = self.suggestion(code, start, node)
        output = self.paste(line, **options)
        assert cause in " ".join(output.split()), f"{line} does not show {cause!r}:\n{output}"

    def online_on(self, name=APP):
        """Return the node on which a group really runs."""
        return self.world.online_on(self.world.config.group_named(name).id)

    def break_on(self, *nodes, name=SERVER):
        """Let the starts of a resource fail on exactly these nodes."""
        self.world.behaviour.fails[self.world.resource(name)] = {self.world.node(node).id for node in nodes}
