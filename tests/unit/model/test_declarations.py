"""A property or a setting is declared once, completely, and in a module that short commands can afford to import."""

import contextlib
import re
import subprocess
import sys
from pathlib import Path
from typing import get_args

import pytest

import clussvc
from clussvc.model.properties.common import PROPERTIES, QUANTITIES
from clussvc.model.properties.settings import PATCH_RUN, PATCH_SCHEDULE, SETTINGS, Setting, Syntax
from clussvc.model.user_input.known_settings import check_value
from clussvc.model.user_input.units import PLAIN

ROOT = Path(clussvc.__file__).parent.parent
COMMON = [known for table in PROPERTIES.values() for known in table]
ALL_SETTINGS = [setting for table in SETTINGS.values() for setting in table.values()]

SEVERAL_WORDS = re.compile(r"\b[A-Z][a-z]+[A-Z]\w+")
TABLE_NAMES_MIN = 10
"""Code that uses properties names a few of them. A file that names this many is a table."""
TABLES = {
    "clussvc/model/properties/common.py": "the declarations",
    "clussvc/model/properties/settings.py": "the declarations",
    "clussvc/migrations/configuration/lacks.py": "what released levels lacked, which never changes",
    "clussvc/rollouts/deployment/handler/access/allow_list.py": "a new property must be denied until it is reviewed",
    "clussvc/model/user_input/channel_settings.py": "the code that reads the settings of notifications",
}
SHOWN_WITHOUT_LABEL = {"ClusterEnforcedAntiAffinity", "FailoverFollows", "FailoverOrder", "SecretProperties"}


def test_there_is_no_second_table_of_names():
    """If this fails, put what the table says into the declarations, and derive it from them."""
    names = {declared.name for declared in (*COMMON, *ALL_SETTINGS)}
    tables = set()
    for pattern in ("clussvc/**/*.py", "cluster_cli/**/*.py", "cluster_cli/**/*.js", "tests/*/generate/*.py"):
        for path in ROOT.glob(pattern):
            named = names.intersection(SEVERAL_WORDS.findall(path.read_text()))
            if len(named) >= TABLE_NAMES_MIN:
                tables.add(path.relative_to(ROOT).as_posix())

    assert TABLES.keys() == tables


def test_every_declaration_has_its_help():
    assert [] == [declared.name for declared in (*COMMON, *ALL_SETTINGS) if not declared.doc.endswith(".")]


def test_a_field_whose_name_has_several_words_has_a_label():
    in_forms = [known for known in COMMON if known.in_forms and not known.read_only]
    unlabelled = {known.name for known in in_forms if SEVERAL_WORDS.match(known.name) and not known.label}

    assert unlabelled == SHOWN_WITHOUT_LABEL


def test_a_setting_of_patching_has_a_label_and_an_option():
    """The console shows the label instead of the name, and sets the value through the option."""
    assert [] == [setting.name for setting in (*PATCH_RUN, *PATCH_SCHEDULE) if not (setting.label and setting.option)]


def test_properties_of_the_same_name_have_the_same_quantity():
    """Events and previews find the unit by the name alone."""
    for known in COMMON:
        assert known.quantity == QUANTITIES.get(known.name.casefold(), PLAIN), known.name


@pytest.mark.parametrize("syntax", get_args(Syntax))
def test_every_syntax_has_a_check(syntax):
    """A missing check would be a KeyError."""
    with contextlib.suppress(ValueError):
        check_value(Setting(name="Example", syntax=syntax, doc=""), "?")


def test_the_default_of_a_setting_passes_its_check():
    for setting in ALL_SETTINGS:
        if setting.default is not None:
            check_value(setting, str(setting.default))


def test_the_declarations_import_no_dataclass():
    """Defining one takes longer than reading all declarations."""
    program = "import sys, clussvc.model.properties.common, clussvc.model.properties.settings; print(*sys.modules)"
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=True)

    assert "dataclasses" not in result.stdout.split()
