"""The secrets that a node learns from each new configuration, of which it examines only what has changed."""

from __future__ import annotations

from clussvc.model.config import Config, Group
from clussvc.service.known_secrets import KnownSecrets


def known_after(*groups: Group) -> frozenset[str]:
    secrets = KnownSecrets(lambda only, limit: [])
    for group in groups:
        secrets.update_config(Config(cluster="c", name="C", groups={group.id: group}))
    return secrets.redactor.values


def web(*marked: str, **private: str) -> Group:
    return Group(id="g", name="WEB", private=private, secret_properties=marked)


def test_the_first_secret_of_an_object_is_found() -> None:
    assert known_after(web(Color="green"), web(Color="green", Url="pg://me:hunter22@db")) == {"hunter22"}


def test_an_unchanged_value_is_found_once_it_is_marked() -> None:
    assert known_after(web(Color="green"), web("Color", Color="green")) == {"green"}
