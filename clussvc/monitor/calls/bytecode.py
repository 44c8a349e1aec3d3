"""Classifies the instruction at which a frame stands. It reads bytecode, because a source file may have changed."""

from __future__ import annotations

import dis
import functools
from types import CodeType, FrameType
from typing import Final, NamedTuple

_ACTIONS: Final = frozenset(
    {
        *("CALL", "CALL_KW", "CALL_FUNCTION_EX", "IMPORT_NAME", "FOR_ITER", "BINARY_OP"),
        *("STORE_ATTR", "STORE_GLOBAL", "STORE_SLICE", "STORE_SUBSCR"),
        *("DELETE_ATTR", "DELETE_GLOBAL", "DELETE_SUBSCR"),
    }
)
_PADDING: Final = frozenset({"CACHE", "EXTENDED_ARG"})
_UNIT_BYTES: Final = 2


class _Instruction(NamedTuple):
    offset: int
    name: str
    argument: int
    line: int | None


class _Cleanup(NamedTuple):
    """The cleanup code of a function."""

    lines: frozenset[int | None]
    """The lines of the handlers that run after any exception."""
    exits: frozenset[int]
    """The offsets of the calls of ``__exit__`` at the normal end of ``with`` blocks."""


def instruction_name(frame: FrameType) -> str:
    """Return the name of the instruction."""
    code = frame.f_code.co_code
    offset = frame.f_lasti
    while code[offset] == dis.EXTENDED_ARG:
        offset += _UNIT_BYTES
    return dis.opname[code[offset]]


def is_action(frame: FrameType) -> bool:
    """Return whether the instruction calls something or changes an object. Leaving a ``with`` block does not count."""
    return instruction_name(frame) in _ACTIONS and frame.f_lasti not in _cleanup_of(frame.f_code).exits


def is_in_cleanup_block(frame: FrameType) -> bool:
    """Return whether the instruction is in a ``finally`` block, or in a sole ``except:`` that raises again."""
    return frame.f_lineno in _cleanup_of(frame.f_code).lines


@functools.lru_cache(maxsize=1024)
def _cleanup_of(code: CodeType) -> _Cleanup:
    if not code.co_exceptiontable:
        return _Cleanup(frozenset(), frozenset())
    instructions = _decode(code)
    return _Cleanup(_cleanup_lines(code, instructions), _exits(instructions))


def _decode(code: CodeType) -> list[_Instruction]:
    """List the instructions. ``dis.get_instructions`` also formats them, which a release has no time for."""
    raw = code.co_code
    instructions = []
    extension = 0
    for start, end, line in code.co_lines():
        for offset in range(start, end, _UNIT_BYTES):
            name = dis.opname[raw[offset]]
            argument = extension | raw[offset + 1]
            extension = argument << 8 if name == "EXTENDED_ARG" else 0
            if name not in _PADDING:
                instructions.append(_Instruction(offset, name, argument, line))
    return instructions


def _exits(instructions: list[_Instruction]) -> frozenset[int]:
    """Find ``__exit__(None, None, None)``: a call on the line of a ``with`` that passes one constant three times."""
    with_lines = {instruction.line for instruction in instructions if instruction.name == "WITH_EXCEPT_START"}
    exits = set()
    for index, call in enumerate(instructions):
        if call.name == "CALL" and call.line in with_lines:
            loads = {(load.name, load.argument) for load in instructions[index - 3 : index]}
            if len(loads) == 1 and "CONST" in instructions[index - 1].name:
                exits.add(call.offset)
    return frozenset(exits)


def _cleanup_lines(code: CodeType, instructions: list[_Instruction]) -> frozenset[int | None]:
    """Find the cleanup handlers. The copy of a ``finally`` block for the normal case has their lines."""
    targets: dict[int, int] = {}
    for entry in dis.Bytecode(code).exception_entries:  # type: ignore[attr-defined]
        targets.update(dict.fromkeys(range(entry.start, entry.end, _UNIT_BYTES), entry.target))
    # An exception within a handler leads to that handler's epilogue, which therefore identifies its instructions.
    starts = {}
    for first in instructions:
        if first.name == "PUSH_EXC_INFO":
            epilogue = targets[first.offset]
            handler = [instruction for instruction in instructions if targets.get(instruction.offset) == epilogue]
            if _is_cleanup(code, handler):
                starts[epilogue] = first.offset
    lines = set()
    for instruction in instructions:
        if instruction.name in _ACTIONS and _is_inside(instruction.offset, starts, targets):
            lines.add(instruction.line)
    return frozenset(lines)


def _is_cleanup(code: CodeType, handler: list[_Instruction]) -> bool:
    """Return whether a handler runs after any exception, and passes it on."""
    names = [instruction.name for instruction in handler]
    raises_again = any(instruction.name == "RAISE_VARARGS" and not instruction.argument for instruction in handler)
    if names[1:2] == ["POP_TOP"]:  # a bare ``except``
        return raises_again
    if "CHECK_EXC_MATCH" in names:
        caught = handler[names.index("CHECK_EXC_MATCH") - 1]
        return raises_again and caught.name == "LOAD_GLOBAL" and code.co_names[caught.argument >> 1] == "BaseException"
    return "WITH_EXCEPT_START" not in names and "CHECK_EG_MATCH" not in names


def _is_inside(offset: int, starts: dict[int, int], targets: dict[int, int]) -> bool:
    """Return whether an exception here reaches a handler's epilogue without passing that handler's start."""
    passed = set()
    while offset in targets and offset not in passed:
        passed.add(offset)
        offset = targets[offset]
        if offset in starts and starts[offset] not in passed:
            return True
    return False
