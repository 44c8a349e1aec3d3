"""The process that is the port mapper and status monitor of one NFSv3 server, at port 111 of the group's address.

It replaces rpcbind, rpc.statd and sm-notify, of which a node can have only one each. Once Ganesha is ready, it notifies
the clients that held locks, so that they reclaim them. When a client restarts, it has Ganesha release its locks.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import json
import secrets
import socket
import struct
import time
from collections.abc import Coroutine
from functools import partial
from pathlib import Path
from typing import Any, Final

from clussvc.resources.types.shares.nfs import rpc
from clussvc.resources.types.shares.nfs.lock_clients import KEEP_S, LockClients, canonical
from clussvc.resources.types.shares.nfs.rpc_services import GETPORT, PROTOCOLS, SM_NOTIFY, Caller, RpcServices
from clussvc.system.files import replace_file

NLM_SM_NOTIFY: Final = 16
RETRY_S: Final = 0.5
LATE_RETRY_S: Final = 15.0
NOTIFY_FOR_S: Final = 900.0
RELEASE_ATTEMPTS: Final = 10
IDLE_S: Final = 30.0
CONNECTIONS_MAX: Final = 512
RESERVED_PORTS: Final = range(665, 1024)


class Daemon:
    """The sockets and timers around ``RpcServices``."""

    def __init__(self, options: argparse.Namespace) -> None:
        self._address, self._grace_s, self._status = canonical(options.address), options.grace, options.status
        self._family = socket.AF_INET6 if ":" in self._address else socket.AF_INET
        self._clients = LockClients(options.locks) if options.locks else None
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._connections = 0
        self._server_ready = asyncio.Event()
        self._services = RpcServices(
            address=self._address,
            version4=options.version4,
            clients=self._clients,
            state_number=self._clients.next_state_number(int(time.time())) if self._clients else 0,
            on_server_ready=self._server_ready.set,
            on_client_restart=lambda name, state: self._spawn(f"release {name}", self._release(name, state)),
        )

    async def run(self) -> None:
        """Serve until the process is killed."""
        with socket.socket(self._family, socket.SOCK_DGRAM) as datagrams:
            datagrams.setblocking(False)
            datagrams.bind((self._address, rpc.PORTMAP_PORT))
            asyncio.get_running_loop().add_reader(datagrams, self._receive, datagrams)
            public = await asyncio.start_server(partial(self._serve, False), self._address, rpc.PORTMAP_PORT)
            local = await asyncio.start_server(partial(self._serve, True), "127.0.0.1", 0)
            self._services.local_port = local.sockets[0].getsockname()[1]
            registrations = await asyncio.start_unix_server(
                partial(self._serve, True), f"\0clussvc-rpcbind-{self._services.local_port}"
            )
            async with public, local, registrations:
                self._report([])
                await self._server_ready.wait()
                await self._recover()

    async def _recover(self) -> None:
        clients = self._clients
        assert clients is not None
        started_s = time.monotonic()
        for address in clients.unnotified:
            self._spawn(f"notify {address}", self._notify(clients, address, started_s))
        await asyncio.sleep(self._grace_s)
        late = sorted(clients.unnotified)
        self._report(late)
        while True:
            await asyncio.sleep(KEEP_S / 2)
            clients.expire(time.monotonic())
            if late and time.monotonic() > started_s + NOTIFY_FOR_S:
                self._report(late := [])

    def _report(self, late: list[str]) -> None:
        replace_file(self._status, json.dumps({"port": self._services.local_port, "late": late}).encode())

    def _spawn(self, key: str, work: Coroutine[Any, Any, None]) -> None:
        if key in self._tasks:
            self._tasks[key].cancel()
        self._tasks[key] = asyncio.create_task(work)

    def _receive(self, datagrams: socket.socket) -> None:
        with contextlib.suppress(OSError):
            message, peer = datagrams.recvfrom(rpc.MESSAGE_BYTES_MAX)
            if reply := self._services.answer(message, Caller(address=canonical(peer[0])), time.monotonic()):
                datagrams.sendto(reply, peer)

    async def _serve(self, is_local: bool, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections += 1
        try:
            caller = _caller(writer.get_extra_info("socket"), is_local)
            # Ganesha keeps its connection open for as long as any client has a lock.
            while caller.is_server or self._connections <= CONNECTIONS_MAX:
                message = await asyncio.wait_for(_read_record(reader), None if caller.is_server else IDLE_S)
                if reply := self._services.answer(message, caller, time.monotonic()):
                    writer.write(rpc.record(reply))
                    await asyncio.wait_for(writer.drain(), IDLE_S)
        except OSError, EOFError, ValueError:
            pass
        finally:
            self._connections -= 1
            writer.transport.abort()

    async def _notify(self, clients: LockClients, address: str, started_s: float) -> None:
        """Tell a client from the group's address, by which it knows the server, that the server has restarted."""
        notice = rpc.encode(self._address, self._services.state_number)
        while (now_s := time.monotonic()) < started_s + NOTIFY_FOR_S:
            with contextlib.suppress(OSError, ValueError):
                if port := await self._status_port(address):
                    await self._call(self._address, (address, port), rpc.STATUS, 1, SM_NOTIFY, notice)
                    break
            await asyncio.sleep(RETRY_S if now_s < started_s + self._grace_s else LATE_RETRY_S)
        clients.notified(address, started_s + self._grace_s)

    async def _status_port(self, address: str) -> int:
        target = (address, rpc.PORTMAP_PORT)
        if self._family == socket.AF_INET:
            query = rpc.encode(rpc.STATUS, 1, PROTOCOLS["udp"], 0)
            return (await self._call(self._address, target, rpc.PORTMAP, 2, GETPORT, query)).number() % 65_536
        query = rpc.encode(rpc.STATUS, 1, "udp6", "", "")
        *_, high, low = (await self._call(self._address, target, rpc.PORTMAP, 4, GETPORT, query)).opaque().split(b".")
        return (int(high) << 8 | int(low)) % 65_536

    async def _release(self, name: str, state: int) -> None:
        """Have Ganesha release the locks that a client held before its restart. It accepts that only from loopback."""
        source, target = "::1" if self._family == socket.AF_INET6 else "127.0.0.1", (self._address, rpc.LOCK_PORT)
        for _ in range(RELEASE_ATTEMPTS):
            with contextlib.suppress(OSError, ValueError):
                await self._call(source, target, rpc.LOCK, 4, NLM_SM_NOTIFY, rpc.encode(name, state))
                return
            await asyncio.sleep(RETRY_S)

    async def _call(
        self, source: str, target: tuple[str, int], program: int, version: int, procedure: int, arguments: bytes
    ) -> rpc.Reader:
        """Make one call over UDP. Raises OSError and ValueError."""
        xid = secrets.randbits(32)
        with socket.socket(self._family, socket.SOCK_DGRAM) as connection:
            connection.setblocking(False)
            _bind_reserved(connection, source)
            connection.connect(target)
            connection.send(rpc.call(xid, program, version, procedure, arguments))
            waiting = asyncio.get_running_loop().sock_recv(connection, rpc.MESSAGE_BYTES_MAX)
            return rpc.results(xid, await asyncio.wait_for(waiting, 2 * RETRY_S))


def _caller(connection: socket.socket, is_local: bool) -> Caller:
    if connection.family == socket.AF_UNIX:
        _, uid, _ = struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        return Caller(address="", is_server=uid == 0, is_tcp=True)
    host, port = connection.getpeername()[:2]
    return Caller(address=canonical(host), is_server=is_local and port < RESERVED_PORTS.stop, is_tcp=True)


def _bind_reserved(connection: socket.socket, source: str) -> None:
    """Bind to a reserved port, which some status monitors require, or to any port if none is free."""
    for port in RESERVED_PORTS:
        with contextlib.suppress(OSError):
            connection.bind((source, port))
            return
    connection.bind((source, 0))


async def _read_record(reader: asyncio.StreamReader) -> bytes:
    message, header = b"", 0
    while not header & rpc.LAST_FRAGMENT:
        header = int.from_bytes(await reader.readexactly(4), "big")
        if len(message) + (header & ~rpc.LAST_FRAGMENT) > rpc.MESSAGE_BYTES_MAX:
            raise ValueError("the RPC message is too long")
        message += await reader.readexactly(header & ~rpc.LAST_FRAGMENT)
    return message


def main() -> None:
    """Run the daemon with the options that the resource passes."""
    parser = argparse.ArgumentParser()
    parser.add_argument("address")
    parser.add_argument("status", type=Path, help="the file that receives the loopback port and the late clients")
    parser.add_argument("--grace", type=int, default=0)
    parser.add_argument("--locks", type=Path, help="the state directory, if the server grants locks")
    parser.add_argument("--version4", action="store_true")
    try:
        asyncio.run(Daemon(parser.parse_args()).run())
    except OSError as error:
        raise SystemExit(f"the port mapper has failed: {error}") from error


if __name__ == "__main__":
    main()
