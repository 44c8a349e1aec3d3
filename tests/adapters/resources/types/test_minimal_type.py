"""A resource type with only what the manual requires."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk import catalogue
from clussvc.plugin.types.base import ResourceType
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.resources.catalogue import installed_types


class Incomplete(ResourceType):
    info = ResourceTypeInfo(name="Minimal", description="A test.")
    terminated = False

    def terminate(self):
        self.terminated = True

    def looks_alive(self):
        return True


class Minimal(Incomplete):
    def is_alive(self):
        return True


def install(monkeypatch, kind):
    point = SimpleNamespace(name="Minimal", module=__name__, dist=None, load=lambda: kind)
    monkeypatch.setattr(catalogue, "_points", lambda: (point,))


def test_online_and_offline_may_be_left_out(monkeypatch):
    install(monkeypatch, Minimal)
    made = installed_types().create("Minimal", None)
    made.online()
    made.offline()
    assert made.terminated


def test_a_missing_health_check_is_named_before_the_type_is_registered(monkeypatch):
    install(monkeypatch, Incomplete)
    with pytest.raises(ClusterError, match="does not define is_alive"):
        installed_types().package_type(catalogue.package_points()["minimal"])
    with pytest.raises(ClusterError, match="does not define is_alive"):
        installed_types().find("Minimal")
