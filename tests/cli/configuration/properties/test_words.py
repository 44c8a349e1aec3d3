"""Enumerated and boolean properties take words, in every front end."""

import jsonschema
import pytest
import yaml

from clussvc.admin import values
from clussvc.api.support.arguments import assigned
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.properties.conversion import convert
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration, declaration_problem, for_level
from clussvc.resources.catalogue import built_in_declarations
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.properties import test_values as front_ends
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]

COMMON = [(kind, known) for kind, table in PROPERTIES.items() for known in table if known.kind == "D"]
PRIVATE = [(info, known) for info in built_in_declarations() for known in info.private if known.kind == "D"]


def words_of(maximum, words):
    return dict(words) | ({"yes": 1, "no": 0} if maximum == 1 else {})


@pytest.mark.parametrize("enter", ["by_cluster_exe", "by_linux_style", "by_yaml", "by_pyro5", "by_console", "by_http"])
def test_every_front_end_takes_a_word(cluster, enter):
    cluster('res CHECK /create /group:WEB /type:"Physical Disk" /priv Disk=/dev/sdb MountPoint=/srv/a')

    getattr(front_ends, enter)(cluster, "RestartAction", "Never", False)
    getattr(front_ends, enter)(cluster, "DiskRunChkDsk", "read-only", True)

    disk = cluster.resource("CHECK")
    assert (0, 5) == (disk.restart_action, disk.private["DiskRunChkDsk"])


def test_every_common_property_takes_its_words():
    for _, known in COMMON:
        for word, number in words_of(known.maximum, known.quantity.words).items():
            assert number == convert(known, values._common_value(assigned(known.name, word), known)), known.name


def test_every_private_property_takes_its_words():
    for info, known in PRIVATE:
        for word, number in words_of(known.maximum, known.words).items():
            assert {known.name: number} == values.private_changes("it", {}, info, [assigned(known.name, word)], [])


def test_every_number_with_few_values_has_words():
    few = [known.name for _, known in COMMON if 1 < known.maximum < 10 and not known.quantity.words]
    few += [known.name for _, known in PRIVATE if 1 < known.maximum < 50 and not (known.words or known.unit)]

    assert few == ["IGMPVersion"]


@pytest.mark.parametrize(
    ("line", "listed"),
    [
        ("resource set APP RestartAction=sometimes", "never (0), restart (1), failover (2)"),
        ("resource set APP RestartAction=7", "never (0), restart (1), failover (2)"),
        ("resource set APP Enabled=maybe", "yes (1) or no (0)"),
        ("resource set APP CreateUser=maybe", "yes (1) or no (0)"),
        ("resource set APP FencingRequired=maybe", "auto, no, yes"),
        ("resource create D --group WEB --type 'Physical Disk' DiskRunChkDsk=x", "quick (0), full (1)"),
    ],
)
def test_a_refusal_lists_the_words(cluster, line, listed):
    assert listed in linux_style(cluster, line, status=2)


def test_only_cluster_exe_shows_the_number(cluster):
    assert "RestartAction is now restart" in linux_style(cluster, "resource set APP RestartAction=1")
    assert "1 (0x1)" in next(line for line in cluster("res APP /prop").splitlines() if "RestartAction" in line)


def test_the_log_level_takes_its_name(cluster):
    linux_style(cluster, "config set ClusterLogLevel=debug")

    assert "4" == cluster.access.config().setting("ClusterLogLevel")


def test_the_schema_allows_the_words(cluster):
    schema = yaml.safe_load(linux_style(cluster, "config schema"))
    document = {
        "cluster": {"Parameters": {"ClusterLogLevel": "debug"}},
        "networks": {"LAN": {"Role": "both"}},
        "nodes": {"NODE1": {"NodeWeight": "no"}},
    }

    jsonschema.validate(document, schema)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate({"networks": {"LAN": {"Role": "neither"}}}, schema)


def declaration(**traits):
    return TypeDeclaration(name="X", description="", private=(PropertyInfo(name="Mode", **traits),))


@pytest.mark.parametrize(
    "traits",
    [
        {"kind": "S", "words": (("a", 0),)},
        {"kind": "D", "words": (("Upper", 0),)},
        {"kind": "D", "maximum": 2, "words": (("a", 3),)},
    ],
)
def test_invalid_words_are_refused(traits):
    assert "word" in declaration_problem(declaration(**traits))


def test_words_are_not_registered_at_the_level_of_the_previous_release():
    worded = declaration(kind="D", words=(("a", 0),))

    assert (declaration(kind="D"), worded) == (for_level(worded, 4), for_level(worded, 5))
