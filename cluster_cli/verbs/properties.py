"""The commands ``get``, ``set`` and ``unset``, which treat common and private properties as one list with units."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

import click

from clussvc import api
from clussvc.api.arguments import Assigned
from clussvc.api.owners import Owner
from clussvc.model.security.secrets import MASK
from clussvc.model.user_input import units
from cluster_cli.commands import common
from cluster_cli.grammar.syntax import Option
from cluster_cli.render import Screen, printable
from cluster_cli.session import CommandFailed
from cluster_cli.verbs import tables, terminal
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import PROPERTY, SETTING, Subject, Word, argument, flag, option

if TYPE_CHECKING:
    from clussvc.api.results.objects import DeclaredProperty

_Decorator = Callable[[Callable[..., Screen]], Callable[..., Screen]]

_WITH_UNIT: Final = re.compile(r"\s*-?[0-9][0-9.]* ?[a-z]", re.IGNORECASE)

PRIVATE: Final = flag("--private", "Treat all names as private properties.")
SECRET_FILE: Final[_Decorator] = option(
    "--secret-file",
    Word("name=file"),
    "Read a secret value from a file, or from standard input for -. Can be repeated.",
    "secret_files",
    multiple=True,
)
VALUE_SHOWN_MAX: Final = 80


def add_commands(subject: Subject, kind: str, name_type: Word | None) -> None:
    """Add ``get``, ``set`` and ``unset``. ``name_type`` is None for the cluster, which needs no name."""
    named: _Decorator = argument(name_type.name, name_type) if name_type else _unchanged
    secrets: _Decorator = _unchanged if kind in ("network", "resourcetype") else SECRET_FILE

    @subject.query("get")
    @named
    @argument("property", PROPERTY, required=False, many=True)
    def get(call: Call, property: Sequence[str], **name: str) -> Screen:
        """Show properties. With one PROPERTY, print only its value."""
        return Properties(call, kind, *name.values()).get(property)

    @subject.change("set")
    @named
    @argument("settings", SETTING, required=False, many=True)
    @PRIVATE
    @secrets
    def set_(
        call: Call, settings: Sequence[Assigned], private: bool, secret_files: Sequence[str] = (), **name: str
    ) -> Screen:
        """Set properties. Durations and sizes take units, as in 15min or 2GiB."""
        return Properties(call, kind, *name.values(), private=private).set(settings, secret_files)

    @subject.change("unset")
    @named
    @argument("property", PROPERTY, many=True)
    @PRIVATE
    def unset(call: Call, property: Sequence[str], private: bool, **name: str) -> Screen:
        """Reset properties to their defaults."""
        return Properties(call, kind, *name.values(), private=private).unset(property)


def _unchanged(function: Callable[..., Screen]) -> Callable[..., Screen]:
    return function


class Properties:
    """The properties of one object."""

    def __init__(self, call: Call, kind: str, *name: str, private: bool = False) -> None:
        self._call, self._kind, self._name, self._private = call, kind, name, private
        self._owner = Owner(kind, name)
        self._subject = f"{kind} '{name[0]}'" if name else "the cluster"

    def rows(self) -> list[dict[str, Any]]:
        """Return all properties, each with the keys ``private`` and ``text``, which is its value with a unit."""
        private = self._private_rows()
        quantities = self._private_quantities() if private else {}
        return [
            {**row, "private": is_private, "text": _text(row["value"], known.get(row["name"].casefold()))}
            for is_private, rows, known in ((False, self._common_rows(), units.COMMON), (True, private, quantities))
            for row in rows
        ]

    def get(self, names: Sequence[str]) -> Screen:
        """Show all properties, or those with these names."""
        rows = self.rows()
        if names:
            rows = [self._row_named(rows, name) for name in names]
        if len(names) == 1:
            return Screen(text=terminal.cell(rows[0]["text"]), data=rows)
        shown = [
            (row["name"], "private" if row["private"] else "read-only" if row["read_only"] else "common", row["text"])
            for row in rows
        ]
        return Screen(text="\n".join(terminal.table(("PROPERTY", "KIND", "VALUE"), shown, self._call.paint)), data=rows)

    def _row_named(self, rows: Sequence[dict[str, Any]], name: str) -> dict[str, Any]:
        """Return the property that ``set`` would change, or else the read-only one."""
        found = [row for row in rows if row["name"].casefold() == name.casefold()]
        if not found:
            message = f"{name!r} is not set on {self._subject}; it has: {', '.join(row['name'] for row in rows)}."
            raise CommandFailed(87, message, "property-not-found")
        return min(found, key=lambda row: row["read_only"])

    def set(self, settings: Sequence[Assigned], secret_files: Sequence[str] = ()) -> Screen:
        """Set properties in one atomic change."""
        if not settings and not secret_files:
            raise click.UsageError("Give at least one NAME=VALUE.")
        refuse_repetitions(settings)
        is_common = self._common_test([each.name for each in settings])
        shared = converted([each for each in settings if is_common(each.name)], units.COMMON)
        own = [each for each in settings if not is_common(each.name)]
        self._refuse_misspellings([each.name for each in own])
        own_values = converted(own, self._private_quantities() if has_units(own) else {})
        if shared and secret_files:
            raise click.UsageError(f"--secret-file cannot be combined with the common property {shared[0].name}.")
        before = self._rows_by_name()
        if secret_files:
            values = Option(name="", assignments=own_values)
            screen = self._call.run(self._kind, *self._name, privproperties=values, secretfile=joined(secret_files))
        else:
            screen = self._change(Option(name="", assignments=shared), Option(name="", assignments=own_values))
        return self._call.done(screen, lambda: self._confirmation(screen.data["changed"], before))

    def _confirmation(self, names: Sequence[str], before: Mapping[str, Mapping[str, Any]]) -> str:
        """Report the values that these properties have now, as the service shows them."""
        rows = self._rows_by_name()
        states, changed = [], False
        for name in names:
            row = rows.get(name.casefold())
            # A masked secret may have changed although it looks the same.
            same = row == before.get(name.casefold()) and not (row and MASK in row["text"])
            changed |= not same
            if row is None:
                states.append(f"{name} {'was' if same else 'is'} not set")
            else:
                text = row["text"] if len(row["text"]) <= VALUE_SHOWN_MAX else f"{row['text'][:VALUE_SHOWN_MAX]}..."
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
            [each["name"] for each in _declarations(self._call, self._type())] if self._kind == "resource" else []
        )
        spelled = {each.casefold(): each for each in (*(row["name"] for row in self._common_rows()), *declared)}
        for name in (each for each in names if each.casefold() not in map(str.casefold, declared)):
            near = get_close_matches(name.casefold(), spelled, 1, 0.9)
            if near and all(row["name"].casefold() != name.casefold() for row in self._private_rows()):
                problem = f"{name!r} is not a property of {self._subject}; did you mean {spelled[near[0]]!r}?"
                raise CommandFailed(87, f"{problem} For a private property, add --private.", "bad-argument")

    def unset(self, names: Sequence[str]) -> Screen:
        """Reset properties in one atomic change."""
        is_common, before = self._common_test(names), self._rows_by_name()
        screen = self._change(
            Option(name="", names=tuple(filter(is_common, names))),
            Option(name="", names=tuple(name for name in names if not is_common(name))),
        )
        return self._call.done(screen, lambda: self._confirmation(names, before))

    def _change(self, shared: Option, own: Option) -> Screen:
        if not (own.assignments or own.names):
            return self._call.run(self._kind, *self._name, properties=shared)
        if not (shared.assignments or shared.names):
            return self._call.run(self._kind, *self._name, privproperties=own)
        session = self._call.session
        changes = [self._owner.set(part.assignments, part.names, private=part is own) for part in (shared, own)]
        common.assess_properties(shared, session, self._owner)
        session.change_many(changes)
        if session.collected:
            from cluster_cli.commands import configuration

            preview = configuration.what_if(session)
            return self._call.with_difference(replace(preview, text=printable(preview.text)))
        names = [name for part in (shared, own) for name in (*part.names, *(each.name for each in part.assignments))]
        return Screen(text="", data={"changed": names})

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
        from clussvc.model.user_input.known_settings import SETTINGS

        private = [*SETTINGS.get(self._kind, ()), *(row["name"] for row in self._private_rows())]
        known = {name.casefold() for name in private} - writable
        return lambda name: name.casefold() not in known

    def _common_rows(self) -> list[dict[str, Any]]:
        return list(self._call.run(self._kind, *self._name, properties=True).data)

    def _private_rows(self) -> list[dict[str, Any]]:
        return [*map(dict, self._call.session.call(self._owner.properties(private=True)))]

    def _private_quantities(self) -> Mapping[str, units.Quantity]:
        if self._kind != "resource":
            return units.SETTINGS if self._kind == "cluster" else {}
        return quantities_of_type(self._call, self._type())

    def _type(self) -> str:
        return str(self._call.session.call(api.resource.status(*self._name))[0]["type"])


def _declarations(call: Call, type_name: str) -> list[DeclaredProperty]:
    (info,) = call.session.call(api.resource_type.types(type_name))
    return info["private"]


def quantities_of_type(call: Call, type_name: str) -> dict[str, units.Quantity]:
    """Return the quantities of the private properties that a resource type declares."""
    declared = _declarations(call, type_name)
    return {each["name"].casefold(): units.declared(each) for each in declared}


def has_units(settings: Sequence[Assigned]) -> bool:
    """Return whether a value may have a unit, so that the declarations are worth a query."""
    return any(_WITH_UNIT.match(each.text) for each in settings)


def converted(settings: Sequence[Assigned], quantities: Mapping[str, units.Quantity]) -> tuple[Assigned, ...]:
    """Convert the values with units, which a node of release 0.3.0 or older cannot do. Raises CommandFailed."""
    result = []
    for each in settings:
        quantity = quantities.get(each.name.casefold(), units.PLAIN)
        try:
            quantity.require_unit(each.text)
            text = quantity.stored(each.text)
        except ValueError as error:
            raise CommandFailed(87, f"{each.name}: {error}.", "bad-property") from error
        result.append(each if text == each.text else replace(each, text=text, parts=(text,)))
    return tuple(result)


def refuse_repetitions(settings: Sequence[Assigned]) -> None:
    """Refuse two different values for one name."""
    seen: dict[str, str] = {}
    for each in settings:
        if seen.setdefault(each.name.casefold(), each.text) != each.text:
            raise click.UsageError(f"{each.name} was given twice with different values.")


def of_new_object(
    kind: str, settings: Sequence[Assigned], quantities: Callable[[], Mapping[str, units.Quantity]] = dict
) -> dict[str, Option]:
    """Split the settings of an object that is being created into the options for common and private properties."""
    refuse_repetitions(settings)
    shared = [each for each in settings if is_common_name(kind, each.name)]
    own = [each for each in settings if each not in shared]
    values = {
        "properties": converted(shared, units.COMMON),
        "privproperties": converted(own, quantities() if has_units(own) else {}),
    }
    return {name: Option(name=name, assignments=given) for name, given in values.items() if given}


def is_common_name(kind: str, name: str) -> bool:
    """Return whether an object of that kind has a common property of that name that can be set."""
    return name.casefold() in WRITABLE[kind].casefold().split()


WRITABLE: Final = {
    "group": "Description PersistentState FailoverThreshold FailoverPeriod AutoFailbackType FailbackWindowStart "
    "FailbackWindowEnd AntiAffinityClassNames GroupType MaxInstances FailbackDelay FailoverDelay SuspendTimeout "
    "FailoverOrder FailoverFollows Priority Uses StrictAntiAffinity FirmDependencies FirmLocalDependencies "
    "SoftDependencies SoftLocalDependencies NodeConditions PreferredSite SiteFailover SecretProperties",
    "resource": "Description SeparateMonitor PersistentState LooksAlivePollInterval IsAlivePollInterval RestartAction "
    "RestartThreshold RestartPeriod RetryPeriodOnFailure PendingTimeout MaintenanceMode Enabled SecretProperties",
    "fence": "Description Action Order Timeout Verify Enabled SecretProperties",
}
"""The common properties that can be given at creation, when there is no object to query yet.

A test compares this with the property definitions, which take too long to import.
"""


def _text(value: object, quantity: units.Quantity | None) -> str:
    if isinstance(value, list):
        return joined(map(str, value))
    if quantity is None and not isinstance(value, int):
        return tables.text(value)
    return (quantity or units.PLAIN).shown(value)
