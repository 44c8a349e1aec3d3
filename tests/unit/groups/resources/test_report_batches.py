"""A monitor collects state reports in a burst, without reordering them or delaying a failure."""

import socket

import pytest

from clussvc.model.monitor_messages import ResourceReported
from clussvc.model.states import ResourceState
from clussvc.monitor import service_link
from clussvc.monitor.main_loop import MainLoop
from clussvc.plugin.monitor_link.protocol import report_codec

ONLINE = ResourceReported(resource="a", epoch=1, state=ResourceState.ONLINE)
FAILED = ResourceReported(resource="a", epoch=1, state=ResourceState.FAILED)


@pytest.mark.parametrize("cause", ["last start", "time", "failure"])
def test_a_batch_ends(cause, monkeypatch):
    now_ms, loop = 0, MainLoop()
    monkeypatch.setattr(service_link, "monotonic_ms", lambda: now_ms)
    service, monitor = socket.socketpair()
    with service, monitor, loop.selector:
        link = service_link.ServiceLink(monitor, loop, on_command=print, on_lost=print)
        link.start()
        link.report(ONLINE)
        link.send_batch(expects_more=True)
        with pytest.raises(BlockingIOError):
            service.recv(1, socket.MSG_DONTWAIT)

        further = [FAILED] if cause == "failure" else []
        for report in further:
            link.report(report)
        now_ms = service_link.BATCH_MS if cause == "time" else 0
        link.send_batch(expects_more=cause != "last start")

        assert b"".join(map(report_codec().encode, [ONLINE, *further])) == service.recv(4096, socket.MSG_DONTWAIT)
