"""What a resource is told of those on which it depends."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups import providers
from clussvc.groups.providers import providers_of
from clussvc.model.config import Config, Resource
from clussvc.model.monitoring import ResourceSpec
from clussvc.model.resource_type import RegisteredType
from clussvc.resources.monitor.provider import provider_in, providers_in
from clussvc.resources.types.catalogue import built_in_declarations

from .samples import N1, cluster, group, node, resource


def stack(*resources: Resource) -> Config:
    return cluster(node(1), group("WEB", 1), *resources)


def test_the_nearest_come_first_and_each_once() -> None:
    """A diamond of four with something beside it."""
    top = resource("top", "WEB", depends_on=("left", "right"))
    config = stack(
        top,
        resource("left", "WEB", depends_on=("ip",)),
        resource("right", "WEB", depends_on=("ip",)),
        resource("ip", "WEB", type="IP Address", private={"Address": "192.0.2.9", "SubnetMask": "24"}),
        resource("other", "WEB"),
    )

    told = providers_of(config, top, N1)

    assert ["left", "right", "ip"] == [each.name for each in told]
    assert "192.0.2.9" == told[-1].private["Address"]


def test_who_asks_for_an_address_finds_one_of_ipv6() -> None:
    """After those of IPv4, by which such a question was always answered."""
    six = {"Address": "2001:db8::9"}
    four = {"Address": "192.0.2.9", "SubnetMask": "24"}
    top = resource("top", "WEB", depends_on=("six", "four"))
    config = stack(
        top,
        resource("six", "WEB", type="IPv6 Address", private=six),
        resource("four", "WEB", type="IP Address", private=four),
    )
    config = replace(
        config, types={each.name.casefold(): RegisteredType(declaration=each) for each in built_in_declarations()}
    )
    spec = ResourceSpec(
        resource=top.id,
        name="top",
        type=top.type,
        group=top.group,
        group_name="WEB",
        providers=providers_of(config, top, N1),
    )

    assert ["four", "six"] == [each.name for each in providers_in(spec, "IP Address")]
    assert ["six"] == [each.name for each in providers_in(spec, "ipv6 address")]
    assert "four" == provider_in(spec, "IP Address").name


def test_what_a_script_adds_stays_with_it() -> None:
    """It may be a password, and nobody has declared that it is none."""
    top = resource("top", "WEB", depends_on=("script",))
    private = {"ScriptFilepath": "/a.py", "Password": "secret"}
    config = stack(top, resource("script", "WEB", type="Generic Script", private=private))

    assert {"ScriptFilepath": "/a.py"} == providers_of(config, top, N1)[0].private


def test_there_is_a_limit(monkeypatch) -> None:
    """Of providers, and of what their properties take; the others are still named."""
    many = [resource(f"r{at}", "WEB", depends_on=(f"r{at + 1}",)) for at in range(99)]
    config = stack(*many, resource("r99", "WEB"))
    assert providers.PROVIDERS_MAX == len(providers_of(config, many[0], N1))

    monkeypatch.setattr(providers, "BYTES_MAX", 100)
    top = resource("top", "WEB", depends_on=("app",))
    long = {"CommandLine": "x" * 1000, "CurrentDirectory": "/srv"}
    config = stack(top, resource("app", "WEB", type="Generic Application", private=long))
    assert {"CurrentDirectory": "/srv"} == providers_of(config, top, N1)[0].private
