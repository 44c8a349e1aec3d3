"""The provider properties that are passed to a dependent resource."""

from __future__ import annotations

from dataclasses import replace

from clussvc.groups import providers
from clussvc.groups.providers import providers_of
from clussvc.model.config import Config
from clussvc.model.monitor_messages import ResourceSpec
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.plugin.sdk.provider import provider_in, providers_in
from clussvc.resources.catalogue import built_in_declarations

from .samples import N1, cluster, group, node, resource


def stack(*resources: Resource) -> Config:
    return cluster(node(1), group("WEB", 1), *resources)


def test_providers_are_listed_once_nearest_first() -> None:
    top = resource("top", "WEB", depends_on=("left", "right"))
    config = stack(
        top,
        resource("left", "WEB", depends_on=("ip",)),
        resource("right", "WEB", depends_on=("ip",)),
        resource("ip", "WEB", type="IP Address", private={"Address": "192.0.2.9", "SubnetMask": "24"}),
        resource("other", "WEB"),
    )

    specs = providers_of(config, top, N1)

    assert ["left", "right", "ip"] == [each.name for each in specs]
    assert "192.0.2.9" == specs[-1].private["Address"]


def test_ip_address_lookup_also_finds_ipv6_addresses() -> None:
    """IPv4 addresses come first, so that existing lookups give the same result as before."""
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


def test_undeclared_properties_are_not_passed_on() -> None:
    """They may hold passwords."""
    top = resource("top", "WEB", depends_on=("script",))
    private = {"ScriptFilepath": "/a.py", "Password": "secret"}
    config = stack(top, resource("script", "WEB", type="Generic Script", private=private))

    assert {"ScriptFilepath": "/a.py"} == providers_of(config, top, N1)[0].private


def test_number_and_size_of_providers_are_limited(monkeypatch) -> None:
    """A provider is still listed if some of its properties do not fit."""
    many = [resource(f"r{at}", "WEB", depends_on=(f"r{at + 1}",)) for at in range(99)]
    config = stack(*many, resource("r99", "WEB"))
    assert providers.PROVIDERS_MAX == len(providers_of(config, many[0], N1))

    monkeypatch.setattr(providers, "BYTES_MAX", 100)
    top = resource("top", "WEB", depends_on=("app",))
    long = {"CommandLine": "x" * 1000, "CurrentDirectory": "/srv"}
    config = stack(top, resource("app", "WEB", type="Generic Application", private=long))
    assert {"CurrentDirectory": "/srv", "UseNetworkName": 0} == providers_of(config, top, N1)[0].private
