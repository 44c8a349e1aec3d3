"""The statements of ``crm configure``, other than constraints."""

from __future__ import annotations

import re
from collections import Counter
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from cluster_cli.importers.pacemaker.formats.crm_constraints import CONSTRAINTS, crm_rule
from cluster_cli.importers.pacemaker.formats.document import (
    META,
    PARAMETERS,
    Document,
    agent_attributes,
    as_score,
    child,
    element,
    operation,
)
from cluster_cli.importers.pacemaker.formats.words import NotUnderstood, Words

_MASK: Final = "******"
_SETS: Final = {"params": PARAMETERS, "attributes": PARAMETERS, "meta": META, "utilization": "utilization"}
_OPERATION_SETS: Final = {"op_params": PARAMETERS, "op_meta": META}
_CONTAINERS: Final = {"group": "group", "clone": "clone", "ms": "master", "master": "master"}
_DEFAULTS: Final = {
    "property": ("crm_config", "cluster_property_set", "cib-bootstrap-options"),
    "rsc_defaults": ("rsc_defaults", META, "rsc-options"),
    "op_defaults": ("op_defaults", META, "op-options"),
}
"""The section, the tag and the default id of each statement's attribute set."""
_NO_EFFECT: Final = ("commit", "verify", "show", "status", "end", "up", "quit", "exit", "bye")
_UNSUPPORTED: Final = {
    "xml": "embedded XML is not read; import the output of 'cibadmin --query' instead",
    "bundle": "bundles have no equivalent; use a resource of the type Container",
    "rsc_ticket": "tickets have no equivalent",
    "alert": "set the cluster property NotifyProgram or NotifyMail instead",
    **dict.fromkeys(("role", "user", "acl_target", "acl_group"), "assign roles with 'cluster admincert' instead"),
}
_OTHERS: Final = ("node", "primitive", "rsc_template", "monitor", "tag", "fencing_topology")
KEYWORDS: Final = ("configure", *_OTHERS, *_CONTAINERS, *CONSTRAINTS, *_DEFAULTS, *_NO_EFFECT, *_UNSUPPORTED)
"""The words with which a line of a crmsh file starts."""


class CrmReader:
    """Adds crmsh statements to a document."""

    def __init__(self, document: Document) -> None:
        self._document = document
        self._members: list[tuple[int, Element, str]] = []
        """The line, the group or clone, and the name of each member. Members may be defined later in the file."""

    def read(self, words: Words, problem: str) -> None:
        """Read the arguments of ``crm``. ``problem`` is why they cannot be taken literally. Raises NotUnderstood."""
        while words.peek() in ("-F", "--force", "-w", "--wait"):
            words.take("an option")
        words.accept("configure")
        if words.accept(*_NO_EFFECT) or not (words or problem):
            return
        keyword = words.accept(*KEYWORDS[1:])
        self._document.recognized |= bool(keyword) and words.peek() != "{"
        if problem := problem or _UNSUPPORTED.get(keyword, ""):
            raise NotUnderstood(problem)
        if keyword in CONSTRAINTS:
            self._document.add("constraints", CONSTRAINTS[keyword](words))
        elif keyword in _CONTAINERS:
            self._container(words, _CONTAINERS[keyword])
        elif keyword in _DEFAULTS:
            self._defaults(words, *_DEFAULTS[keyword])
        elif keyword in ("primitive", "rsc_template"):
            self._document.add("resources", _primitive(words, keyword.removeprefix("rsc_")))
        elif keyword:
            {"node": self._node, "monitor": self._monitor, "tag": self._tag}.get(keyword, self._topology)(words)
        else:
            raise NotUnderstood("only statements that define objects are read; import 'crm configure show' instead")

    def finish(self) -> None:
        """Move the members into their groups and clones."""
        document = self._document
        for document.line, container, name in self._members:
            try:
                member = document.find(name, "primitive", *(() if container.tag == "group" else ("group",)))
                if (parent := document.parent(member)).tag != "resources":
                    raise NotUnderstood(f"{name} already belongs to {parent.get('id')}")
                document.move(member, container)
            except NotUnderstood as problem:
                document.report(f"{container.tag} {container.get('id')}: {problem}")

    def _container(self, words: Words, tag: str) -> None:
        found, names = Element(tag, id=words.name("the id")), words.names("meta", "params")
        if not names or (tag != "group" and names[1:]):
            raise NotUnderstood("it has no member" if not names else "a clone has exactly one member")
        _read_sets(words, found)
        words.end()
        self._document.add("resources", found)
        self._members += [(self._document.line, found, name) for name in names]

    def _defaults(self, words: Words, section: str, tag: str, default_id: str) -> None:
        found = _attribute_set(words, tag)
        words.end()
        name = found.attrib.setdefault("id", default_id)
        if not self._document.has(name) or found.find("rule") is not None:
            self._document.add(section, found)
            return
        earlier, replaced = self._document.find(name, tag), {each.get("name") for each in found}
        earlier[:] = [*(each for each in earlier if each.get("name") not in replaced), *found]

    def _node(self, words: Words) -> None:
        if words.peek() in ("standby", "online", "maintenance", "ready", "attribute", "delete", "fence"):
            raise NotUnderstood("the commands of 'crm node' are not read; import 'crm configure show' instead")
        number = words.take("the id")[:-1] if words.peek().endswith(":") else words.pairs("$id").get("$id", "")
        name, _, kind = words.name("the name").partition(":")
        found = element("node", {"id": number, "type": "" if kind == "normal" else kind})
        _read_sets(words, found)
        words.end()
        node = self._document.node(name)
        node.attrib |= found.attrib
        node.extend(found)

    def _monitor(self, words: Words) -> None:
        name, _, role = words.name("the resource").partition(":")
        interval, _, timeout = words.name("the interval").partition(":")
        words.end()
        found = operation("monitor", {"role": role, "interval": interval, "timeout": timeout})
        child(self._document.find(name, "primitive"), "operations").append(found)

    def _tag(self, words: Words) -> None:
        found = Element("tag", id=words.name("the id").removesuffix(":"))
        found.extend([Element("obj_ref", id=name) for name in words.names()])
        words.end()
        self._document.add("tags", found)

    def _topology(self, words: Words) -> None:
        target: tuple[tuple[str, str], ...] = (("target-pattern", ".*"),)
        counts: Counter[object] = Counter()
        for word in words.rest():
            if found := re.fullmatch(r"attr:([^=]+)=(.*?):?", word):
                target = (("target-attribute", found[1]), ("target-value", found[2]))
            elif found := re.fullmatch(r"pattern:(.+?):?", word):
                target = (("target-pattern", found[1]),)
            elif word.endswith(":"):
                target = (("target", word[:-1]),)
            else:
                counts[target] += 1
                level = Element("fencing-level", dict(target), index=str(counts[target]), devices=word)
                self._document.add("fencing-topology", level)


def _primitive(words: Words, tag: str) -> Element:
    name, agent = words.name("the id"), words.name("the agent")
    found = element(tag, {"id": name, **({"template": agent[1:]} if agent[0] == "@" else agent_attributes(agent))})
    _read_sets(words, found)
    while keyword := words.accept("op", "operations"):
        operations = child(found, "operations")
        if keyword == "operations":
            operations.attrib |= {key[1:]: value for key, value in words.pairs("$id", "$id-ref").items()}
        else:
            action = words.name("the name of the operation")
            options = {key.removeprefix("$"): value for key, value in words.pairs().items()}
            operations.append(operation(action, {"interval": "0", **options}))
            while keyword := words.accept(*_OPERATION_SETS):
                operations[-1].append(_attribute_set(words, _OPERATION_SETS[keyword]))
        _read_sets(words, found)
    words.end()
    return found


def _read_sets(words: Words, owner: Element) -> None:
    """Consume attribute sets. The keyword ``params`` may be left out before the first."""
    owner.attrib |= words.pairs("description")
    if "=" in words.peek():
        owner.append(_attribute_set(words, PARAMETERS))
    while keyword := words.accept(*_SETS):
        owner.append(_attribute_set(words, _SETS[keyword]))


def _attribute_set(words: Words, tag: str) -> Element:
    found = Element(tag, {key[1:]: value for key, value in words.pairs("$id", "$id-ref").items()})
    while re.fullmatch(r"[^=]+:", words.peek()):
        label = words.take("the id")[:-1]
        found.attrib |= {"score": as_score(label)} if as_score(label) else {"id": label}
    while words.accept("rule"):
        found.append(crm_rule(words))
    while True:
        if pair := re.fullmatch(r"(?:\$([^:=]+):)?([^=\s]+)=(.*)", words.peek(), re.DOTALL):
            if pair[3] == _MASK:
                raise NotUnderstood(f"crmsh has masked {pair[2]}; fill it in, or import 'cibadmin --query' instead")
            SubElement(found, "nvpair", {"id": pair[1]} if pair[1] else {}, name=pair[2], value=pair[3])
        elif reference := re.fullmatch(r"@([^:]+):?(.*)", words.peek()):
            found.append(element("nvpair", {"id-ref": reference[1], "name": reference[2]}))
        else:
            return found
        words.take("a value")
