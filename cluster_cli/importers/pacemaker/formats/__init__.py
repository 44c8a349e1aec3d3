"""Conversion to CIB XML of the forms in which people keep a Pacemaker configuration.

The input is only parsed, never executed, and neither crmsh nor pcs is needed. A statement that is not understood is
reported with its line number.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.pacemaker.formats.crm import CrmReader
from cluster_cli.importers.pacemaker.formats.document import Document
from cluster_cli.importers.pacemaker.formats.pcs import PcsReader
from cluster_cli.importers.pacemaker.formats.script import PROMPT, Script
from cluster_cli.importers.pacemaker.formats.words import NotUnderstood, Words

_REMEDY: Final = "Import the output of 'cibadmin --query' or 'pcs cluster cib'."
_XML_START: Final = re.compile(r"^[ \t]*<(?=[?!a-z])", re.MULTILINE)
_XML_ROOT: Final = re.compile(r"<!--.*?(?:-->|\Z)|<([a-z][\w-]*)", re.DOTALL)
_OTHER_TEXTS: Final = (
    (
        r"(Resource: \S+ \(class=|Corosync Nodes:|(Location|Ordering|Order|Colocation) Constraints:)",
        "This is the listing of 'pcs config', which is meant for people and cannot be parsed reliably.",
    ),
    (r"(Cluster Summary:|(\* )?Current DC:)", "This is Pacemaker's status, not its configuration."),
    (r"(totem|nodelist) *\{", "This is corosync.conf, which defines no resources."),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Converted:
    """A configuration as CIB XML."""

    xml: str
    problems: Sequence[str] = ()
    """What is missing from the XML. Any problem makes the import incomplete."""
    notes: Sequence[str] = ()
    """Assumptions that were made."""


def to_cib(text: str) -> Converted:
    """Convert CIB XML, crmsh statements or pcs commands, also if copied from a terminal. Raises CommandFailed."""
    text = re.sub(r"\x1b(\[[0-9;?]*[A-Za-z]|\(B)", "", re.sub(r"\r\n?", "\n", text)).rstrip("\x1a")
    start = _XML_START.search(text)
    if start is not None and not _from_statements(text[: start.start()]).recognized:
        return _from_xml(text, start.end() - 1)
    document = _from_statements(text)
    if document.recognized:
        return Converted(xml=document.xml(), problems=document.problems(), notes=[*dict.fromkeys(document.notes)])
    known = (what for pattern, what in _OTHER_TEXTS if re.search(rf"^[ \t]*{pattern}", text, re.MULTILINE))
    unknown = (
        "This is not CIB XML, the output of 'crm configure show', a list of pcs commands, a keepalived.conf, an "
        "smb.conf or an exports file."
    )
    reason = next(known, unknown) if text.strip() else "The input is empty."
    raise CommandFailed(Win32.INVALID_PARAMETER, f"{reason} {_REMEDY}", "bad-argument")


def _from_statements(text: str) -> Document:
    document, script = Document(), Script(text)
    crm, pcs = CrmReader(document), PcsReader(document)
    for statement in script.statements():
        document.line = statement.line
        program, *rest = statement.words
        try:
            if program == "crm":
                crm.read(Words(rest), statement.problem)
            elif program == "pcs":
                pcs.read(rest, statement.problem)
            else:
                raise NotUnderstood(statement.problem or "it is not a pcs or crm command")
        except NotUnderstood as problem:
            document.report(f"{statement.label}{problem}")
    crm.finish()
    pcs.finish()
    document.notes += script.notes
    return document


def _from_xml(text: str, start: int) -> Converted:
    """Cut the XML out of the surrounding text. Its line numbers stay the same, for the parser's errors."""
    root = next((each[1] for each in _XML_ROOT.finditer(text, start) if each[1]), "")
    if root in ("crm_mon", "pacemaker-result") and "<configuration" not in text:
        reason = "This is the status that crm_mon prints; it has no parameters or constraints."
        raise CommandFailed(Win32.INVALID_PARAMETER, f"{reason} {_REMEDY}", "bad-argument")
    closing = text.rfind(f"</{root}>")
    end = len(text) if closing < 0 else closing + len(root) + 3
    after = re.sub(r"<!--.*?(?:-->|\Z)", lambda found: "\n" * found[0].count("\n"), text[end:], flags=re.DOTALL)
    outside = text[:start] + "\n" * text.count("\n", start, end) + after
    problems = [
        f"line {number}: the text outside the <{root}> element was not read"
        for number, line in enumerate(outside.split("\n"), 1)
        if line.strip() and not PROMPT.match(line) and not line.lstrip().startswith(("#", "```"))
    ]
    if not problems and _from_statements(outside).recognized:
        problems.append(f"the commands after the <{root}> element were not read")
    if root == "resources":
        problems.append(
            "constraints, nodes, defaults and cluster properties: the file has only the resources section. "
            "Run 'cibadmin --query' without --scope"
        )
    xml = "\n" * text.count("\n", 0, start) + re.sub(r"\A<\?xml[^>]*>", "", text[start:end])
    return Converted(xml=xml, problems=problems)
