"""The one-time request with which a command passes start flags to the service."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from clussvc.model.errors import ClusterError
from clussvc.setup.start_request import REQUEST_NAME, Requester, StartRequest


def test_only_one_start_gets_the_flags(tmp_path):
    data = tmp_path / ("long" * 40)
    data.mkdir()
    with ThreadPoolExecutor() as pool:
        outcome = pool.submit(StartRequest(data, ["--fixquorum"]).deliver, 30)
        first = Requester(data)
        second = Requester(data)
        first.started("It waits.")

    assert (["--fixquorum"], [], "It waits.") == (first.switches, second.switches, outcome.result())
    assert [] == list(data.iterdir())


def test_the_command_gets_the_error_of_the_service(tmp_path):
    with ThreadPoolExecutor() as pool:
        outcome = pool.submit(StartRequest(tmp_path, ["--forcequorum=X"]).deliver, 30)
        Requester(tmp_path).failed(ClusterError("force-refused", "there is no node X"))

    with pytest.raises(ClusterError, match="no node X"):
        outcome.result()
    assert [] == list(tmp_path.iterdir())


def test_the_request_of_a_killed_command_is_void(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(REQUEST_NAME)
        listener.listen()

    assert [] == Requester(tmp_path).switches
    assert [] == list(tmp_path.iterdir())


def test_the_flags_arrive_if_the_command_removes_the_request_first(tmp_path, monkeypatch):
    connect = socket.socket.connect

    def connect_and_fall_behind(connection, address):
        connect(connection, address)
        connection.recv(1, socket.MSG_PEEK)

    monkeypatch.setattr(socket.socket, "connect", connect_and_fall_behind)
    with ThreadPoolExecutor() as pool:
        pool.submit(StartRequest(tmp_path, ["--fixquorum"]).deliver, 30)
        requester = Requester(tmp_path)
        requester.started()

    assert ["--fixquorum"] == requester.switches
