"""Type declarations: which values they accept and refuse, and that the built-in ones are consistent."""

from __future__ import annotations

import hashlib
import ipaddress
import json
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.model.resources.resource_type import (
    ExclusiveClaim,
    PropertyInfo,
    TypeDeclaration,
    check_kinds,
    claimed,
    complete_private,
    declaration_problem,
    stands_for,
)
from clussvc.plugin.types.base import ResourceType
from clussvc.plugin.types.type_info import ResourceTypeInfo, check_private
from clussvc.resources import catalogue
from clussvc.resources.catalogue import WITH_START_GUARDS, built_in_declarations, installed_types
from clussvc.state.resources.value_rules import prefix_length
from clussvc.system import codec

BUILT_IN = {each.name: each for each in built_in_declarations()}
VERSIONS = Path(__file__).with_name("declarations.txt")


def problems(type_name, values):
    """Return all problems found by the declaration and by the type's own check, as one string."""
    found = installed_types().find(type_name)
    return "; ".join(check_private(found.info, values) or found.check(complete_private(found.info, values)))


@pytest.mark.parametrize("name", BUILT_IN)
def test_every_type_is_found_by_its_name(name):
    found = installed_types().find(name.upper())

    assert found.info.name == name
    assert declaration_problem(BUILT_IN[name]) == ""
    assert codec.from_plain(TypeDeclaration, codec.to_plain(BUILT_IN[name])) == BUILT_IN[name]


def said(info):
    """Serialise a declaration as it is stored. Default fields are left out."""
    blank = codec.to_plain(TypeDeclaration(name="", description=""))
    stored = codec.to_plain(codec.without_unused_traits(info))
    plain = {name: value for name, value in stored.items() if value != blank[name]}
    return json.dumps(plain, sort_keys=True).encode()


def test_a_changed_declaration_has_another_version():
    """Nodes detect changes by the version. After changing a declaration, add its new line to declarations.txt."""
    known = dict(line.split(" = ") for line in VERSIONS.read_text().splitlines() if not line.startswith("#"))
    present = {f"{name} {info.version}": hashlib.sha256(said(info)).hexdigest()[:16] for name, info in BUILT_IN.items()}
    assert present == {key: value for key, value in known.items() if key in present}, present


def test_names_are_compared_without_case():
    info = BUILT_IN["IP Address"]
    expected = {"Address": "10.0.0.9", "Network": "", "DuplicateCheck": 1}

    assert expected == complete_private(info, {"ADDRESS": "10.0.0.9"})


ROWS = [
    ("IP Address", {"Address": "10.0.0.9", "SubnetMask": "255.255.255.0"}, ""),
    ("IP Address", {"Address": "10.0.0.9", "SubnetMask": "24", "Network": "eth0", "DuplicateCheck": 0}, ""),
    ("IP Address", {"SubnetMask": "24"}, "Address is required"),
    ("IP Address", {"Address": "", "SubnetMask": "24"}, "Address is required"),
    ("IP Address", {"Address": "10.0.0.256", "SubnetMask": "24"}, "not an IPv4 address"),
    ("IP Address", {"Address": "fe80::1", "SubnetMask": "24"}, "not an IPv4 address"),
    ("IP Address", {"Address": "224.0.0.1", "SubnetMask": "24"}, "cannot have that address"),
    ("IP Address", {"Address": "0.0.0.0", "SubnetMask": "24"}, "cannot have that address"),
    ("IP Address", {"Address": "10.0.0.9", "SubnetMask": "255.0.255.0"}, "SubnetMask is '255.0.255.0'"),
    ("IP Address", {"Address": "10.0.0.9", "SubnetMask": "0.0.0.0"}, "1..3"),
    ("IP Address", {"Address": "10.0.0.255", "SubnetMask": "24"}, "broadcast"),
    ("IP Address", {"Address": "10.0.0.0", "SubnetMask": "24"}, "broadcast"),
    ("IP Address", {"Address": "10.0.0.9", "SubnetMask": "24", "Network": "no such/name"}, "network interface"),
    ("IP Address", {"Address": "10.0.0.9", "SubnetMask": "24", "DuplicateCheck": 2}, "0..1"),
    ("IP Address", {"Address": 7, "SubnetMask": "24"}, "must be a text"),
    ("IP Address", {"Address": "10.0.0.9", "SubnetMask": "24", "Adress": "x"}, "Adress is not a property"),
    ("Generic Application", {"CommandLine": "sleep 1"}, ""),
    ("Generic Application", {}, "CommandLine is required"),
    ("Generic Application", {"CommandLine": "x", "CurrentDirectory": "here"}, "absolute path"),
    ("Generic Script", {"ScriptFilepath": "s.py"}, "absolute path"),
    ("Generic Service", {"ServiceName": "nginx"}, ""),
    ("Generic Service", {"ServiceName": "../../bin/sh"}, "cannot be the name"),
    ("Generic Service", {"ServiceName": "--now"}, "cannot be the name"),
]


@pytest.mark.parametrize(("type_name", "values", "words"), ROWS)
def test_invalid_values_are_named(type_name, values, words):
    found = problems(type_name, values)

    assert words in found
    assert bool(words) == bool(found), found


@pytest.mark.parametrize("mask", ["32", "/32", "255.255.255.255"])
def test_a_host_prefix_is_valid(mask):
    values = {"Address": "10.0.0.0", "SubnetMask": mask}

    assert problems("IP Address", values) == ""


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"Address": "2001:db8::10"}, ""),
        ({"Address": "fe80::10", "Network": "eth0"}, ""),
        ({"Address": "fe80::10"}, "name one in the property Network"),
        ({"Address": "fe80::10%eth0"}, "name the interface in the property Network"),
        ({"Address": "10.0.0.9"}, "not an IPv6 address"),
        ({"Address": "ff02::1"}, "cannot have that address"),
        ({"Address": "::1"}, "cannot have that address"),
        ({"Address": "::ffff:10.0.0.9"}, "cannot have that address"),
        ({"Address": "2001:db8::"}, "subnet-router anycast"),
        ({"Address": "2001:db8::10", "PrefixLength": 128}, ""),
        ({"Address": "2001:db8::", "PrefixLength": 128}, ""),
        ({"Address": "2001:db8::10", "PrefixLength": 129}, "1..128"),
        ({"Address": "2001:db8::10", "Network": "no such/name"}, "network interface"),
    ],
)
def test_invalid_ipv6_values_are_named(values, words):
    found = problems("IPv6 Address", values)
    assert words in found
    assert bool(words) == bool(found), found


@pytest.mark.parametrize(
    ("name", "wanted", "expected"),
    [
        ("IP Address", "ip address", True),
        ("IPv6 Address", "IP Address", True),
        ("IP Address", "IPv6 Address", False),
        ("Network Load Balancing", "IP Address", False),
        ("Generic Script", "IP Address", False),
    ],
)
def test_which_types_can_substitute_for_an_ip_address(name, wanted, expected):
    """An NLB address exists on all hosts at once, so a name or a server on one node cannot be bound to it."""
    assert expected == stands_for(BUILT_IN[name], wanted)


def test_a_script_may_have_any_property():
    assert () == check_kinds(BUILT_IN["Generic Script"], {"ScriptFilepath": "/s.py", "Port": 5, "Names": ("a", "b")})


def test_incomplete_values_pass_the_check_of_kinds():
    """A resource may be created first and configured later."""
    assert () == check_kinds(BUILT_IN["IP Address"], {})


def test_claimed_values_are_normalised():
    claim = ExclusiveClaim(kind="address", properties=("One", "More"))
    info = TypeDeclaration(
        name="X",
        description="",
        private=(PropertyInfo(name="One", kind="S"), PropertyInfo(name="More", kind="M")),
        claims=(claim,),
    )
    found = {text for _, text in claimed(info, {"one": " 10.0.0.9 ", "More": ("2001:DB8:0::1/64", "nonsense", "")})}

    assert found == {"10.0.0.9", "2001:db8::1"}


GOOD = ResourceTypeInfo(name="X", description="", private=(PropertyInfo(name="Size", kind="D", default=1),))
BAD = [
    ({"name": " X"}, "no space"),
    ({"private": (*GOOD.private, PropertyInfo(name="SIZE", kind="S"))}, "two properties 'SIZE'"),
    ({"private": (PropertyInfo(name="Size", kind="D", default="large"),)}, "default of Size does not fit"),
    ({"private": tuple(PropertyInfo(name=f"P{n}", kind="S") for n in range(300))}, "at most 256"),
    ({"claims": (ExclusiveClaim(kind="disk", properties=("Path",)),)}, "has a claim on Path"),
    ({"is_alive_interval_ms": 0}, "intervals"),
]


@pytest.mark.parametrize(("changes", "words"), BAD)
def test_invalid_declarations_are_refused(changes, words):
    assert declaration_problem(GOOD) == ""
    assert words in declaration_problem(replace(GOOD, **changes))


@given(st.integers(0, 32))
def test_prefix_length_inverts_the_mask(prefix):
    """Dotted masks and prefix lengths mean the same."""
    mask = ipaddress.IPv4Network((0, prefix)).netmask
    assert prefix == prefix_length(str(mask)) == prefix_length(str(prefix)) == prefix_length(f"/{prefix}")


@given(st.ip_addresses(v=4))
def test_prefix_length_refuses_invalid_masks(mask):
    found = prefix_length(str(mask))
    assert found is None or ipaddress.IPv4Network((0, found)).netmask == mask


def test_the_catalogue_knows_what_the_service_needs_without_an_import():
    versions = {name: version for name, (_, version) in catalogue.BUILT_IN.items()}
    unguarded = ResourceType.guard_starts.__func__
    guarded = [name for name in BUILT_IN if catalogue.built_in_type(name).guard_starts.__func__ is not unguarded]

    assert versions == {name: declaration.version for name, declaration in BUILT_IN.items()}
    assert guarded == list(WITH_START_GUARDS)


def test_only_a_registered_declaration_of_the_present_version_replaces_the_import():
    same = replace(BUILT_IN["Container"], description="registered")
    older = replace(BUILT_IN["IP Address"], version=1)

    result = {declaration.name: declaration for declaration in built_in_declarations([same, older])}

    assert result == BUILT_IN | {"Container": same}
