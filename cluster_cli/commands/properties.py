"""The commands ``get``, ``set`` and ``unset``, and what all changes of properties share."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned
from clussvc.api.support.owners import Owner
from clussvc.model.security.mask import MASK, SECRET_PROPERTIES
from clussvc.model.user_input import units
from clussvc.model.user_input.programs import split_entry
from clussvc.model.win32 import Win32
from clussvc.plugin.commands import secret_values
from clussvc.plugin.commands.declaration import argument, change, flag, option, query, together
from clussvc.plugin.commands.kinds import PROPERTY, SETTING, Word
from clussvc.plugin.commands.lists import joined
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.secret_values import SECRET_FILE, Values
from clussvc.plugin.commands.session import CommandFailed, Session, UsageError
from cluster_cli import commands

_WITH_UNIT: Final = r"(?i)\s*-?[0-9][0-9.]* ?[a-z]"

SETTINGS: Final = argument("settings", SETTING, required=False, many=True)
PARAMETERS: Final = option(
    "--parameter", SETTING, "Set a private property that has the name of a common one.", "parameters", many=True
)
SECRETS: Final = together(
    SECRET_FILE, option("--secret", PROPERTY, "Mark a private property as secret. Can be repeated.", many=True)
)
_PRIVATE: Final = flag("--private", "Treat all names as private properties.")
VALUE_SHOWN_MAX: Final = 80


def declare(subject: str, kind: str, *name_kinds: Word) -> None:
    """Declare ``get``, ``set`` and ``unset`` for a kind of object, which these arguments name."""
    named = together(*(argument(name_kind.name, name_kind) for name_kind in name_kinds))

    @query(f"{subject} get")
    @named
    @argument("property", PROPERTY, required=False, many=True)
    def get(session: Session, property: Sequence[str], **names: str) -> Screen:
        """Show properties. With one PROPERTY, print only its value."""
        return Properties(session, kind, *names.values()).get(property)

    @change(f"{subject} set")
    @named
    @SETTINGS
    @_PRIVATE
    @(SECRETS if kind in ("cluster", "node", "group", "resource", "fence") else together())
    def set_(
        session: Session,
        settings: Sequence[Assigned],
        private: bool,
        secret_files: Sequence[str] = (),
        secret: Sequence[str] = (),
        **names: str,
    ) -> Screen:
        """Set properties. Durations and sizes take units, as in 15min or 2GiB, and switches yes or no."""
        return Properties(session, kind, *names.values(), private=private).set(settings, secret_files, secret)

    @change(f"{subject} unset")
    @named
    @argument("property", PROPERTY, many=True)
    @_PRIVATE
    def unset(session: Session, property: Sequence[str], private: bool, **names: str) -> Screen:
        """Reset properties to their defaults."""
        return Properties(session, kind, *names.values(), private=private).unset(property)


def store(
    session: Session, owner: Owner, values: Values, reset_common: Sequence[str] = (), reset_private: Sequence[str] = ()
) -> Screen:
    """Set, reset and mark properties in one change, so that no event shows a secret before its mark."""
    common_names = [*reset_common, *(one.name for one in values.common)]
    private_names = [*reset_private, *(one.name for one in values.private)]
    changes = _marks(session, owner, values) if values.secret else []
    if common_names:
        changes.append(owner.set(values.common, reset_common, private=False))
    if private_names:
        changes.append(owner.set(values.private, reset_private, private=True))
    session.change_all(changes)
    return Screen(text="", data={"changed": [*dict.fromkeys((*common_names, *private_names, *values.secret))]})


def _marks(session: Session, owner: Owner, values: Values) -> list[Change]:
    present = [row["name"] for row in session.call(owner.properties(private=True))]
    secret_values.check_marks(session, values, present)
    marked = next(row["value"] for row in common_rows(session, owner) if row["name"] == SECRET_PROPERTIES)
    return [owner.set([secret_values.marks_assignment([*marked, *values.secret])], private=False)]


def common_rows(session: Session, owner: Owner) -> Sequence[Mapping[str, Any]]:
    """Return the common properties. Those of a resource type are part of its declaration."""
    if owner.kind == "resourcetype":
        return commands.types.property_rows(session, *owner.names)
    return session.call(owner.properties(private=False))


class Properties:
    """The common and private properties of one object, as one list with units."""

    def __init__(self, session: Session, kind: str, *name: str, private: bool = False) -> None:
        self._session, self._kind, self._name, self._private = session, kind, name, private
        self._owner = Owner(kind, name)
        self._subject = f"{kind} '{' '.join(name)}'" if name else "the cluster"

    def rows(self) -> list[dict[str, Any]]:
        """Return all properties, each with the keys ``private`` and ``text``, which is its value with a unit."""
        private = self._private_rows()
        quantities = self._private_quantities() if private else {}
        of_common = _common_quantities()
        return [
            {**row, "private": is_private, "text": _text(row["value"], known.get(row["name"].casefold()))}
            for is_private, rows, known in ((False, self._common_rows(), of_common), (True, private, quantities))
            for row in rows
        ]

    def get(self, names: Sequence[str]) -> Screen:
        """Show all properties, or those with these names."""
        rows = self.rows()
        if names:
            rows = [self._row_named(rows, name) for name in names]
        if len(names) == 1:
            if rows[0].get("is_default"):
                self._session.note(f"{rows[0]['name']} is not set. {rows[0]['doc']}")
            return Screen(text=layout.cell(rows[0]["text"]), data=rows)
        shown = [(row["name"], _kind_of(row), row["text"]) for row in rows]
        return Screen(
            text="\n".join(layout.table(("PROPERTY", "KIND", "VALUE"), shown, self._session.paint)), data=rows
        )

    def _row_named(self, rows: Sequence[dict[str, Any]], name: str) -> dict[str, Any]:
        """Return the property that ``set`` would change, or else the read-only one."""
        found = [row for row in rows if row["name"].casefold() == name.casefold()]
        if not found:
            if default := self._default_row(name):
                return default
            message = f"{name!r} is not set on {self._subject}; it has: {', '.join(row['name'] for row in rows)}."
            raise CommandFailed(Win32.INVALID_PARAMETER, message, "property-not-found")
        return min(found, key=lambda row: row["read_only"])

    def _default_row(self, name: str) -> dict[str, Any] | None:
        """Describe what applies while a setting or a declared property is not set. Return None for any other name."""
        from clussvc.model.properties.settings import find_setting

        row = {"private": True, "read_only": False, "is_default": True, "value": None, "text": ""}
        if setting := find_setting(self._kind, name):
            row |= {"name": setting.name, "doc": setting.doc}
            if setting.default is not None:
                return row | {"value": setting.default, "text": _text(setting.default, setting.quantity)}
            return row | {"text": "automatic" if setting.is_automatic else ""}
        for declared in _declarations(self._session, self._type()) if self._kind == "resource" else ():
            if declared["name"].casefold() == name.casefold():
                return row | {"name": declared["name"], "doc": declared["doc"]}
        return None

    def set(self, settings: Sequence[Assigned], secret_files: Sequence[str] = (), secret: Sequence[str] = ()) -> Screen:
        """Set properties in one atomic change."""
        if not (settings or secret_files or secret):
            raise UsageError("Give at least one NAME=VALUE.")
        refuse_repetitions(settings)
        is_common = self._common_test([one.name for one in settings if one.name not in secret])
        shared = [one for one in settings if one.name not in secret and is_common(one.name)]
        own = [one for one in settings if one not in shared]
        self._refuse_misspellings([one.name for one in own])
        read = secret_values.read_files(secret_files, (one.name for one in own))
        values = Values(
            converted(shared, _common_quantities()),
            [*converted(own, self._private_quantities() if has_units(own) else {}), *read],
            [*secret, *(one.name for one in read)],
        )
        return self._store(values)

    def _store(self, values: Values, *reset: Sequence[str]) -> Screen:
        before = self._rows_by_name()
        screen = store(self._session, self._owner, values, *reset)
        return replace(screen, text=layout.cell(self._confirmation(screen.data["changed"], before)))

    def _confirmation(self, names: Sequence[str], before: Mapping[str, Mapping[str, Any]]) -> str:
        """Report the values that these properties have now, as the service shows them."""
        rows = self._rows_by_name()
        states, changed = [], False
        for name in dict.fromkeys(name if name.casefold() in rows else split_entry(name)[0] for name in names):
            row = rows.get(name.casefold())
            # A masked secret may have changed although it looks the same.
            same = row == before.get(name.casefold()) and not (row and MASK in row["text"])
            changed |= not same
            if row is None:
                states.append(f"{name} {'was' if same else 'is'} not set")
            else:
                keys = [key for parent, key in map(split_entry, names) if key and parent == name]
                text = _excerpt(row["text"], keys)
                states.append(f"{row['name']} {'was already' if same else 'is now'} {text or 'empty'}")
        return f"{'Changed' if changed else 'No change to'} {self._subject}: {'; '.join(states)}."

    def _rows_by_name(self) -> dict[str, dict[str, Any]]:
        """Return the rows that ``set`` and ``unset`` change."""
        rows = (row for row in sorted(self.rows(), key=self._precedence) if row["private"] or not self._private)
        return {row["name"].casefold(): row for row in rows}

    def _precedence(self, row: Mapping[str, Any]) -> tuple[bool, bool]:
        """Rank rows of the same name. The highest is the one that ``set`` changes."""
        return not row["read_only"], row["private"] == self._private

    def _refuse_misspellings(self, names: Sequence[str]) -> None:
        """Refuse a new private property that is nearly the name of a known one. Scripts accept any name."""
        if self._private or not names:
            return
        from difflib import get_close_matches

        declared = (
            [each["name"] for each in _declarations(self._session, self._type())] if self._kind == "resource" else []
        )
        spelled = {each.casefold(): each for each in (*(row["name"] for row in self._common_rows()), *declared)}
        for name in (each for each in names if split_entry(each)[0].casefold() not in map(str.casefold, declared)):
            near = get_close_matches(name.casefold(), spelled, 1, 0.9)
            if near and all(row["name"].casefold() != name.casefold() for row in self._private_rows()):
                problem = f"{name!r} is not a property of {self._subject}; did you mean {spelled[near[0]]!r}?"
                raise CommandFailed(
                    Win32.INVALID_PARAMETER, f"{problem} For a private property, add --private.", "bad-argument"
                )

    def unset(self, names: Sequence[str]) -> Screen:
        """Reset properties in one atomic change."""
        is_common = self._common_test(names)
        return self._store(Values(), [*filter(is_common, names)], [name for name in names if not is_common(name)])

    def _common_test(self, names: Sequence[str]) -> Callable[[str], bool]:
        """Return a test of whether a name is to be treated as a common property.

        Resources and fence devices have their private properties checked by their type or agent. Other objects accept
        any private property. For them an unknown name counts as common, so that the service refuses a typing mistake.
        """
        if self._private or not names:
            return lambda name: False
        writable = {row["name"].casefold() for row in self._common_rows() if not row["read_only"]}
        if self._kind in ("resource", "fence") or all(name.casefold() in writable for name in names):
            return lambda name: name.casefold() in writable
        from clussvc.model.properties.settings import SETTINGS

        private = [*SETTINGS.get(self._kind, ()), *(row["name"] for row in self._private_rows())]
        known = {name.casefold() for name in private} - writable
        return lambda name: name.casefold() not in known

    def _common_rows(self) -> Sequence[Mapping[str, Any]]:
        return common_rows(self._session, self._owner)

    def _private_rows(self) -> Sequence[Mapping[str, Any]]:
        return self._session.call(self._owner.properties(private=True))

    def _private_quantities(self) -> Mapping[str, units.Quantity]:
        if self._kind == "resource":
            return quantities_of_type(self._session, self._type())
        from clussvc.model.properties.settings import SETTINGS

        settings = SETTINGS.get(self._kind, {}).values()
        return {setting.name.casefold(): setting.quantity for setting in settings if setting.quantity != units.PLAIN}

    def _type(self) -> str:
        return str(self._session.call(api.resource.status(*self._name))[0]["type"])


def _kind_of(row: Mapping[str, Any]) -> str:
    if row.get("is_default"):
        return "default"
    return "private" if row["private"] else "read-only" if row["read_only"] else "common"


def _common_quantities() -> Mapping[str, units.Quantity]:
    from clussvc.model.properties.common import QUANTITIES  # Listings import this module too, and need no units.

    return QUANTITIES


def _declarations(session: Session, type_name: str) -> Sequence[Mapping[str, Any]]:
    (info,) = session.call(api.resource_type.types(type_name))
    return info["private"]


def quantities_of_type(session: Session, type_name: str) -> dict[str, units.Quantity]:
    """Return the quantities of the private properties that a resource type declares."""
    declared = _declarations(session, type_name)
    return {each["name"].casefold(): units.declared(each) for each in declared}


def has_units(settings: Sequence[Assigned]) -> bool:
    """Return whether a value may have a unit, so that the declarations are worth a query."""
    return any(re.match(_WITH_UNIT, each.text) for each in settings)


def converted(settings: Sequence[Assigned], quantities: Mapping[str, units.Quantity]) -> tuple[Assigned, ...]:
    """Convert the values with units to the stored ones. Raises CommandFailed."""
    result = []
    for each in settings:
        quantity = quantities.get(each.name.casefold(), units.PLAIN)
        try:
            quantity.require_unit(each.text)
            text = quantity.stored(each.text)
        except ValueError as error:
            raise CommandFailed(Win32.INVALID_PARAMETER, f"{each.name}: {error}.", "bad-property") from error
        result.append(each if text == each.text else replace(each, text=text, parts=(text,)))
    return tuple(result)


def refuse_repetitions(settings: Sequence[Assigned]) -> None:
    """Refuse two different values for one name."""
    seen: dict[str, str] = {}
    for each in settings:
        name, item = split_entry(each.name)
        if seen.setdefault(f"{name.casefold()}.{item}", each.text) != each.text:
            raise UsageError(f"{each.name} was given twice with different values.")


def of_new_object(
    kind: str,
    settings: Sequence[Assigned],
    secret: Sequence[str],
    secret_files: Sequence[str],
    quantities: Callable[[], Mapping[str, units.Quantity]] = dict,
    parameters: Sequence[Assigned] = (),
) -> Values:
    """Split the settings of an object that is being created into common and private properties."""
    from clussvc.model.properties.common import is_writable

    refuse_repetitions(settings)
    shared = [one for one in settings if is_writable(kind, one.name)]
    own = [*(one for one in settings if one not in shared), *parameters]
    refuse_repetitions(own)
    read = secret_values.read_files(secret_files, (one.name for one in own))
    private = converted(own, quantities() if has_units(own) else {})
    common = converted(shared, _common_quantities())
    return Values(common, [*private, *read], [*secret, *(one.name for one in read)])


def _text(value: object, quantity: units.Quantity | None) -> str:
    if isinstance(value, list):
        return joined(map(str, value))
    if quantity is None and not isinstance(value, int):
        return layout.text(value)
    return (quantity or units.PLAIN).shown(value)


def _excerpt(text: str, keys: Sequence[str]) -> str:
    """Shorten a long value. A list is shown from the first item with one of these names."""
    if len(text) <= VALUE_SHOWN_MAX:
        return text
    matches = (re.search(rf"(?<![\w.]){re.escape(key)} *=", text, re.IGNORECASE) for key in keys)
    start = min((match.start() for match in matches if match), default=0)
    end = start + VALUE_SHOWN_MAX
    return f"{'...' if start else ''}{text[start:end]}{'...' if text[end:] else ''}"
