"""The replies of the port mapper (RFC 1833) and the status monitor (NSM) of one NFSv3 server.

The ports are fixed, so the port mapper's table is too, and no registration changes it. If the server grants
no locks, this is also a lock manager that refuses them, because a Linux client would wait forever for a missing one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

from clussvc.resources.types.shares.nfs import rpc
from clussvc.resources.types.shares.nfs.lock_clients import LockClients

SET, UNSET, GETPORT, DUMP, GETVERSADDR = 1, 2, 3, 4, 9
SM_STAT, SM_MON, SM_UNMON, SM_UNMON_ALL, SM_NOTIFY = 1, 2, 3, 4, 6
NLM_TEST, NLM_LOCK, NLM_CANCEL, NLM_UNLOCK, NLM_SHARE, NLM_UNSHARE, NLM_NM_LOCK = 1, 2, 3, 4, 20, 21, 22
GRANTED, NO_LOCKS = 0, 2
REFUSALS: Final = {
    NLM_TEST: (NO_LOCKS,),
    NLM_LOCK: (NO_LOCKS,),
    NLM_NM_LOCK: (NO_LOCKS,),
    NLM_SHARE: (NO_LOCKS, 0),
    NLM_CANCEL: (GRANTED,),
    NLM_UNLOCK: (GRANTED,),
    NLM_UNSHARE: (GRANTED, 0),
}
"""The results that follow the caller's cookie."""
PROTOCOLS: Final = {"tcp": 6, "udp": 17}


@dataclass(frozen=True, slots=True, kw_only=True)
class Caller:
    """The origin of a call. ``is_server`` means root at a local socket, which is how Ganesha calls."""

    address: str
    is_server: bool = False
    is_tcp: bool = False


@dataclass(kw_only=True)
class RpcServices:
    """Answers calls. ``clients`` is None if the server grants no locks."""

    address: str
    version4: bool
    clients: LockClients | None
    state_number: int
    on_server_ready: Callable[[], None]
    on_client_restart: Callable[[str, int], None]
    local_port: int = 0

    def answer(self, message: bytes, caller: Caller, now_s: float) -> bytes | None:
        """Return the reply to a message, or None if it is not a call."""
        reader = rpc.Reader(message)
        try:
            xid, kind, rpc_version, program, version, procedure = (reader.number() for _ in range(6))
            for _ in ("credentials", "verifier"):
                reader.number(), reader.opaque()
        except ValueError:
            return None
        if (kind, rpc_version) != (rpc.CALL, rpc.RPC_VERSION):
            return None
        versions, port = self._programs().get(program, ((), 0))
        if port != rpc.PORTMAP_PORT:
            return rpc.reply(xid, rpc.PROGRAM_UNAVAILABLE)
        if version not in versions:
            return rpc.reply(xid, rpc.VERSION_MISMATCH, rpc.encode(min(versions), max(versions)))
        try:
            if not procedure:
                results: bytes | None = b""
            elif program == rpc.PORTMAP:
                results = self._port_mapper(version, procedure, reader, caller)
            elif program == rpc.LOCK:
                results = rpc.encode(reader.opaque(), *REFUSALS[procedure]) if procedure in REFUSALS else None
            else:
                results = self._status_monitor(procedure, reader, caller, now_s)
        except ValueError:
            return rpc.reply(xid, rpc.GARBAGE_ARGUMENTS)
        return rpc.reply(xid, rpc.PROCEDURE_UNAVAILABLE) if results is None else rpc.reply(xid, rpc.SUCCESS, results)

    def _programs(self) -> dict[int, tuple[tuple[int, ...], int]]:
        programs: dict[int, tuple[tuple[int, ...], int]] = {
            rpc.PORTMAP: ((2, 3, 4), rpc.PORTMAP_PORT),
            rpc.NFS: ((3, 4) if self.version4 else (3,), rpc.NFS_PORT),
            rpc.MOUNT: ((1, 3), rpc.MOUNT_PORT),
            rpc.LOCK: ((4,), rpc.PORTMAP_PORT),
        }
        if self.clients is not None:
            programs |= {rpc.LOCK: ((4,), rpc.LOCK_PORT), rpc.STATUS: ((1,), rpc.PORTMAP_PORT)}
        return programs

    def _port_mapper(self, version: int, procedure: int, reader: rpc.Reader, caller: Caller) -> bytes | None:
        if procedure in (SET, UNSET):
            if caller.is_server and procedure == SET and reader.number() == rpc.LOCK:
                self.on_server_ready()
            return rpc.encode(caller.is_server)
        if procedure == DUMP and caller.is_tcp:  # Over UDP, the long reply could be directed at a forged address.
            return b"".join(self._dump(version)) + rpc.encode(False)
        if procedure != GETPORT and (version, procedure) != (4, GETVERSADDR):
            return None
        program, wanted = reader.number(), reader.number()
        versions, port = self._programs().get(program, ((), 0))
        address = self.address
        if procedure == GETVERSADDR and wanted not in versions:
            port = 0
        elif caller.is_server and port == rpc.PORTMAP_PORT:
            address, port = "127.0.0.1", self.local_port
        return rpc.encode(port if version == 2 else _universal(address, port))

    def _dump(self, portmap_version: int) -> Iterator[bytes]:
        for program, (versions, port) in self._programs().items():
            for version, name in ((version, name) for version in versions for name in PROTOCOLS):
                if (program, version, name) == (rpc.NFS, 4, "udp"):
                    continue
                if portmap_version == 2:
                    yield rpc.encode(True, program, version, PROTOCOLS[name], port)
                else:
                    network = f"{name}6" if ":" in self.address else name
                    yield rpc.encode(True, program, version, network, _universal(self.address, port), "superuser")

    def _status_monitor(self, procedure: int, reader: rpc.Reader, caller: Caller, now_s: float) -> bytes | None:
        assert self.clients is not None
        name = reader.opaque().decode(errors="replace")
        if procedure == SM_NOTIFY:
            # A client can speak only for itself, whichever name it gives.
            if known := self.clients.monitored.get(caller.address):
                self.on_client_restart(known, reader.number())
            return b""
        if procedure == SM_STAT:
            return rpc.encode(0, self.state_number)
        if not caller.is_server or procedure not in (SM_MON, SM_UNMON, SM_UNMON_ALL):
            return None
        if procedure == SM_MON:
            try:
                self.clients.monitor(name)
            except OSError as error:
                print(f"{name} gets no lock, because it cannot be recorded: {error}", flush=True)
                return rpc.encode(1, self.state_number)
            return rpc.encode(0, self.state_number)
        if procedure == SM_UNMON:
            self.clients.unmonitor(name, now_s)
        return rpc.encode(self.state_number)


def _universal(address: str, port: int) -> str:
    return f"{address}.{port >> 8}.{port & 255}" if port else ""
