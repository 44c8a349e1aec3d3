"""The shared HTTP server, through real sockets."""

import http.client
import socket
import threading

import pytest

from clussvc.system.http_server import HttpServer, Limits, Response

pytestmark = pytest.mark.suite("loopback")

LIMITS = Limits(connections=16, head_bytes=1_000, body_bytes=100, receive_s=30, keep_alive=True)


def echo(request):
    return Response(status=200, body=f"{request.method} {request.target} ".encode() + request.body)


@pytest.fixture
def serve():
    servers = []

    def start(handle=echo, limits=LIMITS):
        servers.append(HttpServer(socket.create_server(("127.0.0.1", 0)), handle, limits))
        servers[-1].start()
        return servers[-1]

    yield start
    for server in servers:
        server.stop()


def connect(server):
    return socket.create_connection(("127.0.0.1", server.port), timeout=30)


def exchange(server, data):
    with connect(server) as client, client.makefile("rb") as reader:
        client.sendall(data)
        return reader.read()


def test_connection_is_reused(serve):
    client = http.client.HTTPConnection("127.0.0.1", serve().port, timeout=30)
    client.connect()
    first = client.sock
    for method, body, expected in (("POST", b"one", b"POST /a one"), ("HEAD", None, b""), ("GET", None, b"GET /a ")):
        client.request(method, "/a", body)
        assert client.getresponse().read() == expected
        assert client.sock is first
    client.close()


def test_pipelined_requests_are_answered_in_order(serve):
    answer = exchange(serve(), b"GET /1 HTTP/1.1\r\nHost: x\r\n\r\nGET /2 HTTP/1.1\r\nConnection: close\r\n\r\n")
    assert answer.index(b"GET /1 ") < answer.index(b"GET /2 ")


@pytest.mark.parametrize(
    ("data", "status"),
    [
        (b"GET / HTTP/1.0\r\n\r\n", 200),
        (b"GET / HTTP/1.0\n\n", 200),
        (b"GET / HTTP/1.1\r\nConnection: close\r\n\r\n", 200),
        (b"\r\n\r\n", 400),
        (b"rubbish\r\n\r\n", 400),
        (b"POST / HTTP/1.1\r\nContent-Length: -1\r\n\r\n", 400),
        (b"POST / HTTP/1.1\r\nContent-Length: 101\r\n\r\n", 413),
        (b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n65\r\n" + b"x" * 101 + b"\r\n0\r\n\r\n", 413),
        (b"GET /" + b"x" * 1_000 + b" HTTP/1.1\r\n\r\n", 431),
    ],
)
def test_status_of_unusual_requests(serve, data, status):
    assert exchange(serve(), data).startswith(b"HTTP/1.1 %d " % status)


def test_client_that_expects_100_continue_gets_it(serve):
    with connect(serve()) as client, client.makefile("rb") as reader:
        client.sendall(b"POST / HTTP/1.1\r\nConnection: close\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n")
        assert reader.readline().startswith(b"HTTP/1.1 100")
        client.sendall(b"ok")
        assert reader.read().endswith(b"POST / ok")


def test_incomplete_request_times_out(serve):
    assert exchange(serve(limits=Limits(connections=1, receive_s=0.1)), b"GET / HTTP/1.1\r\nHos") == b""


def test_stop_aborts_requests_and_releases_the_port(serve):
    entered, release = threading.Event(), threading.Event()
    server = serve(lambda request: (entered.set(), release.wait(30), echo(request))[-1])
    with connect(server) as client:
        client.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert entered.wait(30)
        server.stop()
        assert client.recv(1) == b""
    release.set()
    socket.create_server(("127.0.0.1", server.port)).close()
