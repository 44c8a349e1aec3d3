"""Readiness answers of the inspector process: each resource gets its own, unless its type hangs."""

import threading
import time

from clussvc.resources.types.catalogue import TypeCatalogue
from clussvc.resources.types.network.ip_address import IPAddress
from clussvc.service.type_inspector_main import answer

ADDRESSES = ["10.77.1.50", "10.77.2.50", "10.77.1.51"]


def problems(limit_s):
    resources = [("IP Address", {"Address": each, "SubnetMask": "24"}) for each in ADDRESSES]
    return answer({"ask": "ready", "resources": resources, "limit_s": limit_s})["problems"]


def test_a_type_that_loads_slowly_is_still_asked_about_every_resource(monkeypatch):
    def find_slowly(catalogue, name):
        monkeypatch.setattr(time, "monotonic", lambda now=time.monotonic: now() + 100)
        return IPAddress

    monkeypatch.setattr(TypeCatalogue, "find", find_slowly)
    monkeypatch.setattr(IPAddress, "ready", lambda values: [] if ".2." in values["Address"] else [values["Address"]])

    assert [("10.77.1.50",), (), ("10.77.1.51",)] == problems(limit_s=60)


def test_a_type_that_hangs_is_not_asked_again(monkeypatch):
    released = threading.Event()
    monkeypatch.setattr(IPAddress, "ready", lambda values: released.wait() if values["Address"] == ADDRESSES[0] else [])
    try:
        assert [("ready did not answer within 0.05 s",)] * 3 == problems(limit_s=0.05)
    finally:
        released.set()
