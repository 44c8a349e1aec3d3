"""Readiness answers of the inspector process: each resource gets its own, unless its type hangs."""

import itertools
import threading
import time
from contextlib import closing

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.catalogue import TypeCatalogue
from clussvc.resources.types.network.ip_address import IPAddress
from clussvc.service.resource_types import inspector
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


def ask_impatiently(monkeypatch, *, background, delay_step_s):
    """Send a request whose timeout is shorter than the start of the process, which reports this growing run delay."""
    delays_s = itertools.count(0.0, delay_step_s)
    monkeypatch.setattr(inspector, "REPLY_TIMEOUT_S", 0.001)
    monkeypatch.setattr(inspector, "run_delay_s", lambda pid: next(delays_s))
    with closing(inspector.TypeInspector(background=background)) as client:
        return client.suspension_obstacles([("IP Address", {"Address": ADDRESSES[0], "SubnetMask": "24"})])


def test_a_background_process_is_not_killed_while_it_waits_for_a_processor(monkeypatch):
    assert 1 == len(ask_impatiently(monkeypatch, background=True, delay_step_s=0.1))


@pytest.mark.parametrize(("background", "delay_step_s"), [(True, 0.0), (False, 0.1)], ids=["not starved", "foreground"])
def test_other_requests_time_out(monkeypatch, background, delay_step_s):
    with pytest.raises(ClusterError, match="no reply within"):
        ask_impatiently(monkeypatch, background=background, delay_step_s=delay_step_s)
