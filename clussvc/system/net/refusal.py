"""Refuses new TCP connections to one address of a listening server, with a socket lookup program (Linux 5.9)."""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket
import struct
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from clussvc.system.bpf import LINK_CREATE, LINK_DETACH, PROG_LOAD, Instruction, assemble, bpf

_PROGRAM_TYPE, _ATTACH_TYPE = 30, 36
_REFUSE, _PASS = 0, 1
_FAMILY, _PROTOCOL, _LOCAL_PORT = 8, 12, 60
_REMOTE: Final = {4: 16, 6: 20}
_LOCAL: Final = {4: 40, 6: 44}

Field = tuple[int, int]
"""An offset in struct bpf_sk_lookup, and the value of the word there."""


class Refusal:
    """While it lasts, clients get "connection refused". Open connections stay. It ends with this process."""

    def __init__(self, address: str, port: int, exempt: Iterable[str]) -> None:
        """Clients at the addresses ``exempt`` still connect. Raises OSError, or ValueError for an invalid address."""
        instructions = [step for client in exempt for step in _return_if(_address_fields(client, _REMOTE), _PASS)]
        target = [(_PROTOCOL, socket.IPPROTO_TCP), (_LOCAL_PORT, port), *_address_fields(address, _LOCAL)]
        instructions += [*_return_if(target, _REFUSE), *_return_if([], _PASS)]
        with contextlib.ExitStack() as temporary:
            code = assemble(instructions)
            program = bpf(PROG_LOAD, "=IIQQ44xI", _PROGRAM_TYPE, len(instructions), code, b"", _ATTACH_TYPE)
            temporary.callback(os.close, program)
            namespace = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
            temporary.callback(os.close, namespace)
            self._link = bpf(LINK_CREATE, "=III", program, namespace, _ATTACH_TYPE)

    def close(self) -> None:
        """Let clients connect again."""
        with contextlib.suppress(OSError):
            bpf(LINK_DETACH, "=I", self._link)  # A child that has just been forked has the descriptor too.
        os.close(self._link)


def _address_fields(text: str, offsets: dict[int, int]) -> list[Field]:
    address = ipaddress.ip_address(text.partition("%")[0])
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    words = struct.unpack(f"={len(address.packed) // 4}i", address.packed)
    return [(_FAMILY, family), *((offsets[address.version] + 4 * index, word) for index, word in enumerate(words))]


def _return_if(fields: Sequence[Field], verdict: int) -> Iterator[Instruction]:
    """Yield instructions that end the program if all fields match."""
    for index, (offset, value) in enumerate(fields):
        yield 0x61, 2, 1, offset, 0  # r2 = the word
        yield 0x56, 2, 0, 2 * (len(fields) - index), value  # if r2 != value: skip the rest
    yield 0xB7, 0, 0, 0, verdict
    yield 0x95, 0, 0, 0, 0
