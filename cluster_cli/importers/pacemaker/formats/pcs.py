"""pcs commands: their options, and those that concern the cluster, nodes, defaults and fencing levels."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from cluster_cli.importers.pacemaker.formats.document import META, PARAMETERS, Document, as_score, element, set_values
from cluster_cli.importers.pacemaker.formats.pcs_constraints import pcs_rule, read_constraint
from cluster_cli.importers.pacemaker.formats.pcs_resources import OPTIONS, ResourceCommand
from cluster_cli.importers.pacemaker.formats.words import NotUnderstood, Words

_WITH_VALUE: Final = ("-f", "-u", "-p", "--group", "--before", "--after", "--name", "--request-timeout")
_HARMLESS: Final = frozenset(
    {"-f", "--force", "--wait", "--debug", "--request-timeout", "--agent-validation", "--future", "--config"}
)
_NO_EFFECT: Final = re.compile(
    r"(status|pcsd|host auth|cluster (auth|start|enable|status|sync|verify|cib)|quorum (status|config)"
    r"|(resource|stonith) (cleanup|refresh|describe|standards|providers|agents|failcount))( .*)?"
    r"|(config|resource( op)?( defaults)?|stonith( level)?|property|constraint( location| order| colocation)?)"
    r"( (show|config|list|status)(?!.* (prefers|avoids|rule|then) )( .*)?| [|>] .*)?"
)
"""Queries, and commands that leave the CIB's configuration as it is."""


class PcsReader:
    """Applies pcs commands to a document."""

    def __init__(self, document: Document) -> None:
        self._document = document
        self._pushed: dict[str, bool] = {}
        """For each file that was changed with -f, whether it was pushed afterwards."""
        self._subjects: set[str] = set()
        self._lists_nodes = False

    def read(self, arguments: Sequence[str], problem: str) -> None:
        """Read the arguments of ``pcs``. ``problem`` is why they cannot be taken literally. Raises NotUnderstood."""
        positional, options = _split_options(arguments)
        if _NO_EFFECT.fullmatch(" ".join(positional)):
            return
        self._document.recognized = True
        if problem:
            raise NotUnderstood(problem)
        words = Words(positional)
        subject = words.name("the command")
        if subject == "cluster" and words.accept("setup"):
            self._setup(words, named="--name" in options)
            return
        allowed = OPTIONS.get(words.peek(), ()) if subject in ("resource", "stonith") else ()
        if unknown := sorted(options.keys() - _HARMLESS - {*allowed}):
            raise NotUnderstood(f"the option {unknown[0][: 40 if unknown[0][1] == '-' else 2]} is not supported")
        self._apply(subject, words, options)
        self._subjects.add(subject)
        if "-f" in options:
            self._pushed[options["-f"]] = False

    def finish(self) -> None:
        """Note what the commands leave open."""
        document = self._document
        for name in (name for name, pushed in self._pushed.items() if not pushed):
            document.notes.append(f"The changes to the file {name} are imported, although no command pushes them.")
        if "resource" in self._subjects and "constraint" not in self._subjects:
            document.notes.append(
                "The commands create no constraints, and 'pcs resource config' prints none. If the cluster has any, "
                "import the output of 'pcs cluster cib'."
            )
        if "node" in self._subjects and not self._lists_nodes:
            document.report("the commands change nodes, but do not list all; add 'pcs cluster setup NAME NODE...'")

    def _apply(self, subject: str, words: Words, options: dict[str, str]) -> None:
        document = self._document
        match subject, words.peek(), words.peek(1):
            case ("resource", "defaults", _) | ("resource", "op", "defaults"):
                self._defaults(words)
            case "stonith", "level", "add":
                self._level(Words(words.rest()[2:]))
            case "resource" | "stonith", _, _:
                ResourceCommand(document, words, options, stonith=subject == "stonith").apply()
            case "constraint", _, _:
                read_constraint(document, words)
            case "property", "set" | "unset", _:
                values = words.pairs() if words.take("") == "set" else dict.fromkeys(words.names(), "")
                words.end()
                set_values(document.section("crm_config"), "cluster_property_set", values)
            case ("node", _, _) | ("cluster", "standby" | "unstandby", _):
                self._node(words)
            case "tag", "create", name:
                tag = Element("tag", id=name)
                tag.extend([Element("obj_ref", id=each) for each in words.rest()[2:]])
                document.add("tags", tag)
            case "cluster", "cib-push", _:
                if not (files := self._pushed.keys() & words.rest()):
                    raise NotUnderstood("it pushes a file that these commands did not write; import that file")
                self._pushed |= dict.fromkeys(files, True)
            case _:
                raise NotUnderstood("this command is not supported")

    def _setup(self, words: Words, *, named: bool) -> None:
        """Take the node names. Corosync's settings are not part of a CIB."""
        if not named:
            words.name("the name of the cluster")
        while names := words.names("transport", "totem", "quorum"):
            words.pairs()
            for name in names:
                self._document.node(name.partition(",")[0])
        self._lists_nodes = True
        if words:
            self._document.notes.append(f"Corosync's settings on line {self._document.line} are not imported.")

    def _node(self, words: Words) -> None:
        verb = words.expect("attribute", "utilization", "standby", "unstandby", "maintenance", "unmaintenance")
        names = [words.name("the node")]
        if verb in ("attribute", "utilization"):
            values = words.pairs()
        else:
            names += words.names()
            values = {verb.removeprefix("un"): "" if verb.startswith("un") else "on"}
        words.end()
        self._subjects.add("node")
        for name in names:
            set_values(self._document.node(name), verb if verb == "utilization" else PARAMETERS, values)

    def _defaults(self, words: Words) -> None:
        section = "op_defaults" if words.accept("op") else "rsc_defaults"
        words.expect("defaults")
        if not words.accept("set"):
            words.accept("update")
            values = words.pairs()
            words.end()
            set_values(self._document.section(section), META, values)
            return
        words.expect("create")
        found = element(META, words.pairs("id", "score"))
        words.accept("meta")
        for name, value in words.pairs().items():
            SubElement(found, "nvpair", name=name, value=value)
        if words.accept("rule"):
            found.insert(0, pcs_rule(words, {}))
        words.end()
        self._document.add(section, found)

    def _level(self, words: Words) -> None:
        index, target = words.name("the level"), words.take("the node")
        kind, _, text = target.partition("%") if "%" in target else ("", "", target)
        name, _, value = text.partition("=")
        targets = {
            "node": {"target": text},
            "regexp": {"target-pattern": text},
            "attrib": {"target-attribute": name, "target-value": value},
        }
        if not index.isdecimal() or (kind or "node") not in targets:
            raise NotUnderstood("the level or its target is invalid")
        devices = ",".join([words.name("a device"), *words.names()])
        found = Element("fencing-level", targets[kind or "node"] | words.pairs("id"), index=index, devices=devices)
        words.end()
        self._document.add("fencing-topology", found)


def _split_options(arguments: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Separate the options, which may stand anywhere before ``--``. A negative score is not an option."""
    words = Words(arguments)
    positional: list[str] = []
    options: dict[str, str] = {}
    while words and not words.accept("--"):
        word = words.take("")
        if word in ("--clone", "--master"):
            positional.append(word[2:])  # The spelling of pcs 0.9.
        elif len(word) < 2 or word[0] != "-" or as_score(word):
            positional.append(word)
        else:
            name, _, value = word.partition("=")
            options[name] = words.take(f"the value of {word}") if word in _WITH_VALUE else value
    return [*positional, *words.rest()], options
