"""Commands and options that a message suggests, with their spelling in both syntaxes of ``cluster``."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, unique
from typing import Final


@unique
class Syntax(Enum):
    """A syntax of the ``cluster`` command."""

    LINUX = "linux"
    CLUSTER_EXE = "cluster.exe"
    CONSOLE = "console"
    """The web console names its own controls instead of options, and shows commands in the Linux style."""


COMMANDS: Final = {
    "address remove": ("", "address /remove"),
    "address set": ("{0}", "address {0} /set"),
    "certificate create": ("", "admincert"),
    "certificate list": ("", "admincert /list"),
    "config adopt --dry-run": ("", "/adopt /whatif"),
    "config apply": ("{0}", "/apply:{0}"),
    "config set": ("{0}", "/prop {0}"),
    "config undo": ("{0}", "/undo:{0}"),
    "create": ("{0}", "{0} /create"),
    "fence create": ("{0} --node {1} --agent {2}", "fence {0} /create /node:{1} /agent:{2}"),
    "fence list": ("", "fence"),
    "group list": ("", "group"),
    "group move": ("{0} {1}", "group {0} /moveto:{1}"),
    "group start": ("{0}", "group {0} /online"),
    "group stop": ("{0}", "group {0} /offline"),
    "node add": ("{0}", "/addnodes:{0}"),
    "node clear-quarantine": ("{0}", "node {0} /clearquarantine"),
    "node confirm-down": ("{0} --force", "node {0} /confirmdown"),
    "node evict": ("{0}", "node {0} /evict"),
    "node force-cleanup": ("{0} --force", "node {0} /forcecleanup"),
    "node replace": ("{0}", "node {0} /replace"),
    "node resume": ("{0}", "node {0} /resume"),
    "node set": ("{0} {1}", "node {0} /prop {1}"),
    "node start": ("{0}", "node {0} /start"),
    "node stop": ("{0}", "node {0} /stop"),
    "outcome": ("{0}", "/outcome:{0}"),
    "quorum set disk": ("--path {0}", "/quorum:{0}"),
    "quorum set majority": ("", "/quorum:majority"),
    "quorum set-witness": ("{0}", "/quorum /witness:{0}"),
    "quorum show": ("", "/quorum"),
    "quorum unset-witness": ("", "/quorum /witness:none"),
    "resource add-dependency": ("{0} {1}", "res {0} /adddep:{1}"),
    "resource add-owner": ("{0} {1}", "res {0} /addowner:{1}"),
    "resource checkpoints": ("{0}", "res {0} /checkpoints"),
    "resource list": ("", "res"),
    "resource move": ("{0} {1}", "res {0} /moveto:{1}"),
    "resource set": ("{0} {1}", "res {0} /priv {1}"),
    "resource show": ("{0}", "res {0} /listdep"),
    "session list": ("", "/sessions"),
    "type register": ("{0}", "restype {0} /create"),
    "upgrade finish": ("", "/upgrade"),
}
"""Each Linux-style command with its arguments, and the whole command in the cluster.exe syntax."""

FLAGS: Final = {
    "confirm": ("--force", "/yes"),
    "credential-file": ("--credential-file FILE", "/secretfile:credential=FILE"),
    "dry-run": ("--dry-run", "/whatif"),
    "erase": ("--erase", "/erase"),
    "force": ("--force", "/force"),
    "unencrypted": ("--unencrypted", "/unencrypted"),
    "passphrase-file": ("--passphrase-file FILE", "/passphrasefile:FILE"),
    "path": ("--path", "/path"),
    "private": ("--private", "/priv"),
    "prune": ("--prune", "/prune"),
}
"""Each option in the Linux style and in the cluster.exe syntax."""

CONTROLS: Final = {
    "credential-file": "the field Credential",
    "erase": "the check box “Erase the disk”",
    "passphrase-file": "the field Passphrase",
    "path": "the field Disk",
    "private": "its field",
    "unencrypted": "the check box “Do not encrypt”",
}
"""The controls of the web console that stand for options."""


def command(*words: str) -> str:
    """Return a Linux-style ``cluster`` command line that can be pasted into a shell, for use in plain text."""
    return shlex.join(("cluster", *words))


@dataclass(frozen=True, slots=True, kw_only=True)
class Action:
    """The command in which a sentence ends, for programs. The field names are public JSON keys."""

    intro: str
    """The words before the command."""
    line: str
    """The command for a shell."""
    command: str
    """Its words, such as ``node resume``."""
    values: Mapping[str, str | bool] = field(hash=False)
    """Its arguments by their names, and its options by their names without dashes."""


class Advice(str):
    """A sentence that ends in a command, and knows that command."""

    __slots__ = ("action", "steps")
    action: Action
    steps: tuple[Action, ...]
    """Of several such sentences (:func:`in_turn`), the command of each. Otherwise it is empty."""

    @classmethod
    def of(cls, action: Action, steps: tuple[Action, ...] = ()) -> Advice:
        """Return the sentence that consists of an action's intro and its command."""
        sentence = cls(f"{action.intro} {action.line}".lstrip())
        sentence.action, sentence.steps = action, steps
        return sentence


def advice(intro: str, words: str, options: Mapping[str, str | bool] | None = None, /, **arguments: str) -> str:
    """Return a remedy that consists of the intro and a command, which the console offers to run.

    ``words`` is any command of ``cluster --help``. ``options`` maps names without dashes to a text or True. The
    keywords are the command's arguments in their order, named as in its help but in lower case.
    """
    typed = [*words.split(), *arguments.values()]
    for name, value in (options or {}).items():
        typed += [f"--{name}", value] if isinstance(value, str) else [f"--{name}"]
    return Advice.of(Action(intro=intro, line=command(*typed), command=words, values={**arguments, **(options or {})}))


def in_turn(first: str, then: str) -> str:
    """Join two results of :func:`advice` into one remedy, which keeps the commands of both."""
    assert isinstance(first, Advice)
    assert isinstance(then, Advice)
    steps = (*(first.steps or (first.action,)), *(then.steps or (then.action,)))
    return Advice.of(replace(then.action, intro=f"{first}. {then.action.intro}".rstrip()), steps)


class Suggestion:
    """A command of :data:`COMMANDS` with its arguments. As text, it has the Linux style."""

    def __init__(self, command: str, *arguments: object) -> None:
        self.command = command
        self.arguments = tuple(map(str, arguments))

    def spelled(self, syntax: Syntax) -> str:
        """Return a command line that can be pasted into a shell."""
        linux, cluster_exe = COMMANDS[self.command]
        if syntax is Syntax.CLUSTER_EXE:
            return command(*self._words(cluster_exe))
        before, dashes, after = linux.partition("--")
        names, options = self._words(before), self._words(dashes + after)
        if any(name.startswith("-") for name in names):
            return command(*self.command.split(), *options, "--", *names)
        return command(*self.command.split(), *names, *options)

    def _words(self, pattern: str) -> list[str]:
        return [word.format(*self.arguments) for word in pattern.split()]

    def __str__(self) -> str:
        return self.spelled(Syntax.LINUX)


class Flag:
    """An option of :data:`FLAGS`. As text, it has the Linux style."""

    def __init__(self, name: str) -> None:
        self.name = name

    def spelled(self, syntax: Syntax) -> str:
        """Return the option as it is typed."""
        linux, cluster_exe = FLAGS[self.name]
        if syntax is Syntax.CONSOLE:
            return CONTROLS.get(self.name, linux)
        return linux if syntax is Syntax.LINUX else cluster_exe

    def __str__(self) -> str:
        return self.spelled(Syntax.LINUX)
