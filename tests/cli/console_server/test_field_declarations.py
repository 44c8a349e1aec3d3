"""Every template value, command option and property has a label, a unit and a control that suit it."""

import re
from dataclasses import asdict

import pytest

from clussvc.admin.views import dto
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.properties.settings import SETTINGS
from clussvc.plugin.commands.templates import Templates
from clussvc.resources.catalogue import built_in_declarations
from clussvc.resources.manifests import BUILT_IN, PACKAGES
from cluster_cli.console.forms import fields
from cluster_cli.console.forms.action_forms import forms_of
from cluster_cli.console.forms.labels import label_of

TYPES = [
    {"name": info.name, "private": [dto.private_info_of(info, known) for known in info.private]}
    for info in built_in_declarations()
]
TEMPLATES = {
    template.name: {field.name: field for field in fields.template_fields(template, TYPES, ["NODE1", "NODE2"])}
    for template in Templates(PACKAGES).current()
}
INTERNAL_NAME = re.compile(r"_|[a-z]{2}[A-Z][a-z]|\b(Cpu|Dns|Ip|Tls|Url|Wal|Id|Msg|Dir|Mb|Lsn|Ou|Ca)\b")
YES_OR_NO = re.compile(r"^(Yes|No|[01])(:| if| to)(?!.*\b(auto|[2-9]):)|^Whether", re.IGNORECASE)
AMOUNT = re.compile(r"^(Milliseconds|Seconds|Minutes|Hours|[KM]B|How long)\b|\bin ((milli)?seconds|[KM]B)\b")


def all_fields():
    """Yield where each field is, with its description."""
    for kind, table in PROPERTIES.items():
        yield from ((kind, asdict(fields.common_field(known))) for known in table if not known.read_only)
    for kind, settings in SETTINGS.items():
        yield from ((kind, asdict(fields.setting_field(setting))) for setting in settings.values())
    for row in TYPES:
        yield from ((row["name"], asdict(fields.private_field(known))) for known in row["private"])
    for name, by_name in TEMPLATES.items():
        yield from ((name, asdict(field)) for field in by_name.values())
    for manifest in BUILT_IN:
        for form in (*forms_of(manifest, "group", "X"), *forms_of(manifest, "resource", "X")):
            yield from ((form["command"], field) for field in form["fields"])


def failing(is_wrong):
    return [(place, field["name"], field["label"], field["help"]) for place, field in all_fields() if is_wrong(field)]


def test_every_label_is_made_of_words():
    assert [] == failing(lambda field: not field["label"] or INTERNAL_NAME.search(field["label"]))


def test_no_text_box_takes_a_yes_or_no():
    assert [] == failing(lambda field: field["control"] in ("text", "number") and YES_OR_NO.search(field["help"]))


def test_every_amount_has_a_unit():
    def lacks_unit(field):
        return not field["unit"] and (AMOUNT.search(field["help"]) or field.get("kind") in ("duration", "size"))

    assert [] == failing(lacks_unit)


@pytest.mark.parametrize(
    ("template", "name", "expected"),
    [
        ("application", "privileged_ports", ("Privileged ports", "flag", "")),
        ("application", "cpu_limit", ("CPU limit", "text", "")),
        ("application", "stop_timeout", ("Stop timeout", "number", "s")),
        ("application", "fencing_required", ("Fencing required", "choice", "")),
        ("postgresql-ha", "dns", ("DNS server", "text", "")),
        ("postgresql-ha", "new", ("Create a new database", "flag", "")),
        ("checked-address", "interval", ("Interval", "number", "ms")),
        ("farm", "hosts", ("Hosts", "selection", "")),
        ("farm", "affinity", ("Affinity", "choice", "")),
    ],
)
def test_a_value_of_a_template_is_shown_like_its_property(template, name, expected):
    field = TEMPLATES[template][name]

    assert expected == (field.label, field.control, field.unit)


@pytest.mark.parametrize(
    ("name", "label"),
    [("TCPConnectionTimeout", "TCP connection timeout"), ("MemoryMB", "Memory"), ("target-lsn", "Target LSN")],
)
def test_a_label_follows_from_the_name(name, label):
    assert label == label_of(name, has_unit=True)
