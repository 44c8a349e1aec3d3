"""Serialization (MessagePack) of values for the replicated log, for messages between processes and for files.

An encoded value is one byte of format version followed by MessagePack. A dataclass is a map from field names to values,
an enum is its value, and an identifier is its plain string or number. Where several classes are possible, the value is
``[tag, fields]``. Nothing is unpickled, and tags are looked up only in tables built by this module.

Invariants:

* ``decode(encode(x)) == x``, including the order of every mapping (``Config.recent`` depends on it).
* Equal values in equal order produce equal bytes, so the bytes can be compared and hashed. Sets are the exception and
  must not occur in values that are compared.
* Decoding any input returns a value or raises ClusterError. Its memory use is bounded by a small multiple of the input
  size, which every caller limits.

A text is a plain string. Its fact (:mod:`clussvc.model.facts.texts`) is stored beside the value, except in the
proposals and configurations of level 4.

Fields with defaults may be absent, so data written by an older release stays readable after an upgrade. The first byte
of a proposal is its format version (:mod:`clussvc.state.format_versions`).
"""

from __future__ import annotations

import hashlib
import re
import zlib
from collections.abc import Mapping
from dataclasses import MISSING, fields, is_dataclass, replace
from functools import cache
from types import UnionType
from typing import Any, Final, Union, get_args, get_origin

import msgspec

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.catalogue import declared_facts
from clussvc.model.facts.fact import Fact, facts_within
from clussvc.model.facts.texts import facts_of, with_facts, with_texts
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.levels import FACTS_LEVEL, FORMAT_OF_LEVEL, LEVEL_MAX, LEVEL_MIN
from clussvc.model.messages import encodable
from clussvc.model.outages.ledger import EMPTY_LEDGER
from clussvc.model.records import NOBODY, Author
from clussvc.model.resources.resource_type import (
    PROPERTY_TRAITS,
    TYPE_TRAITS,
    PropertyInfo,
    RegisteredType,
    TypeDeclaration,
)
from clussvc.model.tags import find_tag, tag_of
from clussvc.state.format_versions import (
    BASE_FORMAT,
    LATER_FIELDS,
    declarations_in,
    format_of,
    later_defaults,
    optional_fields_of,
)
from clussvc.state.recent_requests import without_prose
from clussvc.state.updates import Batch, Proposal, Update

FORMAT_VERSION: Final = 1
"""The first byte of every encoded value, except proposals and newer configurations."""

CONFIG_VERSION: Final = 2
CONFIG_VERSION_LEVEL: Final = 5
"""From this level on, a configuration begins with CONFIG_VERSION, so that an older release refuses it."""

PROPOSAL_VERSION_MAX: Final = FORMAT_OF_LEVEL[LEVEL_MAX]
"""The newest format version of proposals."""

VALUE_BYTES_MAX: Final = 64 * 1024
"""Default size limit of one value, such as a heartbeat or a message between processes."""
PROPOSAL_BYTES_MAX: Final = 512 * 1024
"""Size limit of a proposal. A log batch holds at most 1 MiB, and the largest property is 288 KiB."""
FACTS_BYTES_MAX: Final = 16 * 1024 * 1024
"""Size limit of a proposal's facts before their compression. Those of a large batch repeat each other."""
CONFIG_BYTES_MAX: Final = 256 * 1024 * 1024
"""Size limit of the whole configuration in a snapshot."""
BATCH_DEPTH_MAX: Final = 4
"""Maximum nesting depth of batches."""

_INT_MAX: Final = 2**63 - 1
"""The largest integer that the database can store. MessagePack allows slightly larger ones."""
_LARGE_NUMBER: Final = re.compile(rb"\xcf[\x80-\xff]|\xd3\x80")
"""The start of every such integer in MessagePack. A value without these bytes need not be searched for one."""


_UPDATES: Final[Mapping[str, type[Any]]] = {tag_of(cls): cls for cls in get_args(Update)}
# ``Raw`` defers decoding of the inner bytes until the tag has identified their class.
_TAGGED: Final = msgspec.msgpack.Decoder(tuple[str, msgspec.Raw])
_PROPOSAL: Final = msgspec.msgpack.Decoder(tuple[RequestId, NodeId, int, str, msgspec.Raw])
_AUTHORED: Final = msgspec.msgpack.Decoder(tuple[RequestId, NodeId, int, str, msgspec.Raw, Author])
_WITH_FACTS: Final = msgspec.msgpack.Decoder(tuple[RequestId, NodeId, int, str, msgspec.Raw, Author, bytes])
_FACTS: Final = msgspec.msgpack.Decoder(dict[str, Any])
_AUTHORED_HEAD: Final = b"\x96"
_FACTS_HEAD: Final = b"\x97"
"""The first bytes of MessagePack arrays of six and of seven elements."""
_FACTS_FORMAT: Final = FORMAT_OF_LEVEL[FACTS_LEVEL]
_BATCH: Final = msgspec.msgpack.Decoder(tuple[tuple[str, msgspec.Raw], ...])


_ENCODER: Final = msgspec.msgpack.Encoder(enc_hook=encodable)


# --- proposals -------------------------------------------------------------------------------------------------------


def encode_proposal(proposal: Proposal, level: int = LEVEL_MIN) -> bytes:
    """Encode a proposal for a cluster at that functional level.

    Raises ClusterError: ``too-large`` above PROPOSAL_BYTES_MAX; ``not-encodable`` for a value that the format cannot
    represent (an integer of more than 63 bits, a string that is not valid Unicode).
    """
    tag, body = _update_parts(proposal.update, 0)
    message = [proposal.request, proposal.proposer, proposal.at_ms, tag, body]
    version = max(format_of(proposal.update), FORMAT_OF_LEVEL[min(level, FACTS_LEVEL)])
    facts = facts_of(proposal.update) if version >= _FACTS_FORMAT else {}
    compressed = zlib.compress(_encode(facts, "the facts of a proposal", FACTS_BYTES_MAX), 1) if facts else b""
    if compressed:
        message += proposal.author, compressed
    elif proposal.author != NOBODY:
        message.append(proposal.author)
    data = None
    try:
        data = _encode(message, "a proposal", PROPOSAL_BYTES_MAX, version=version)
    finally:
        if (data is None or _LARGE_NUMBER.search(data, 0, len(data) - len(compressed))) and not _numbers_fit(proposal):
            raise ClusterError("not-encodable", f"{tag} contains a number of more than 63 bits; use a smaller one")
    return data


def decode_proposal(data: bytes) -> Proposal:
    """Decode a proposal.

    Raises ClusterError with ``remote`` set: ``malformed-proposal``, or ``unknown-form`` for an unknown format version.
    """
    with _DecodeGuard("proposal") as guard:
        body = guard.payload(data, PROPOSAL_BYTES_MAX, newest=PROPOSAL_VERSION_MAX)
        author = NOBODY
        facts: dict[str, Any] = {}
        compressed = b""
        if bytes(body[:1]) == _FACTS_HEAD and has_facts(data):
            request, proposer, at_ms, tag, raw, author, compressed = _WITH_FACTS.decode(body)
            encoded = zlib.decompressobj().decompress(compressed, FACTS_BYTES_MAX + 1)
            facts = _FACTS.decode(guard.payload(encoded, FACTS_BYTES_MAX))
        elif bytes(body[:1]) == _AUTHORED_HEAD:
            request, proposer, at_ms, tag, raw, author = _AUTHORED.decode(body)
        else:
            request, proposer, at_ms, tag, raw = _PROPOSAL.decode(body)
        update = attach_facts(_decode_update(tag, raw, 0), facts)
        proposal = Proposal(request=request, proposer=proposer, at_ms=at_ms, update=update, author=author)
        if format_of(proposal.update) > max(data[0], BASE_FORMAT):
            # A release that knows only that format version would skip the field and apply a different update.
            raise _MalformedError(f"{tag} has a field that format version {data[0]} does not have")
        if _LARGE_NUMBER.search(data, 0, len(data) - len(compressed)) and not _numbers_fit(proposal):
            raise _MalformedError("it contains a number of more than 63 bits")
    return proposal


def has_facts(data: bytes) -> bool:
    """Return whether an encoded proposal has a format that holds facts."""
    return data[0] >= _FACTS_FORMAT


def attach_facts[T](value: T, facts: Mapping[str, Any]) -> T:
    """Return a decoded value with the facts that were stored beside it. Raises ValueError if one is malformed."""
    if facts:
        declared_facts()
    return with_facts(value, facts)


def _update_parts(update: Update, depth: int) -> tuple[str, object]:
    """Return the tag and the body of an update."""
    if isinstance(update, Batch):
        if depth >= BATCH_DEPTH_MAX:
            raise ClusterError("not-encodable", f"batches of updates are nested deeper than {BATCH_DEPTH_MAX}")
        return "WholeBatch" if update.whole else "Batch", [_update_parts(each, depth + 1) for each in update.updates]
    tag = tag_of(type(update))
    unused = {name for name in optional_fields_of(tag) if not getattr(update, name)}
    if not unused and not declarations_in(update):
        return tag, update
    used = (field.name for field in fields(update) if field.name not in unused)
    return tag, {name: without_unused_traits(getattr(update, name)) for name in used}


def _decode_update(tag: str, raw: msgspec.Raw, depth: int) -> Update:
    cls = _UPDATES.get(tag) if tag != "WholeBatch" else Batch
    if cls is None:
        raise _MalformedError(f"unknown update {tag[:64]!r}")
    if cls is Batch:
        if depth >= BATCH_DEPTH_MAX:
            raise _MalformedError(f"batches are nested deeper than {BATCH_DEPTH_MAX}")
        inside = tuple(_decode_update(inner, body, depth + 1) for inner, body in _BATCH.decode(raw))
        return Batch(updates=inside, whole=tag == "WholeBatch")
    update: Update = _decoder(cls).decode(raw)
    return update


# --- the configuration -----------------------------------------------------------------------------------------------


def encode_config(config: Config) -> bytes:
    """Encode the whole configuration for a snapshot, keeping the order of its mappings.

    Raises ClusterError(``too-large``, ``not-encodable``) like encode_proposal.
    """
    version = CONFIG_VERSION if config.level >= CONFIG_VERSION_LEVEL else FORMAT_VERSION
    shaped: Any = _without_unused_fields(config if config.level >= FACTS_LEVEL else _without_ledger(config))
    if config.level >= FACTS_LEVEL and (facts := facts_of(config)):
        shaped["facts"] = facts
    return _encode(shaped, "the configuration", CONFIG_BYTES_MAX, version=version)


def _without_ledger(config: Config) -> Config:
    """Level 4 has no ledger of outages, so the nodes of an upgraded cluster may have different ones."""
    return replace(config, outages=EMPTY_LEDGER)


class _Beside(msgspec.Struct):
    """What an encoded configuration has besides its fields."""

    facts: dict[str, Any] = {}


def decode_config(data: bytes) -> Config:
    """Decode a configuration.

    Raises ClusterError: ``malformed-configuration``, or ``unknown-form`` for an unknown format version.
    """
    with _DecodeGuard("configuration") as guard:
        body = guard.payload(data, CONFIG_BYTES_MAX, newest=CONFIG_VERSION)
        config: Config = attach_facts(_decoder(Config).decode(body), _decoder(_Beside).decode(body).facts)
    return config


def config_digest(config: Config) -> str:
    """Return the SHA-256 of the encoded configuration. It is equal on all nodes at the same log index."""
    config = _without_ledger(without_prose(config))
    if config.level >= FACTS_LEVEL:
        config = with_texts(config, _without_wording)
    return hashlib.sha256(encode_config(config)).hexdigest()


def _without_wording(text: str, _place: str) -> str:
    """Return the codes and the values of a fact, which are the same whatever release has worded it."""
    return repr([(fact.code, _own_values(fact)) for fact in facts_within(text)]) if isinstance(text, Fact) else text


def _own_values(fact: Fact) -> list[tuple[str, object]]:
    values = ((name, value) for name, value in sorted(fact.fields.items()) if not any(facts_within(value)))
    return [(name, value) for name, value in values if value != fact.defaults.get(name, MISSING)]


def digest_of(*parts: object) -> bytes:
    """Return the SHA-256 of several values, as a checksum for stored data. The values must not contain sets.

    Raises ClusterError(``not-encodable``) like encode_proposal.
    """
    shaped = tuple(map(_without_unused_fields, parts))
    return hashlib.sha256(_encode(shaped, "a part of the configuration", CONFIG_BYTES_MAX)).digest()


def _without_unused_fields(value: object) -> object:
    """Return part of the configuration without the later fields that have their default."""
    if isinstance(value, _PLAIN_TYPES):
        return value
    if not _has_later_fields(value):
        if isinstance(value, Mapping) and value and _has_later_fields(next(iter(value.values()))):
            return {key: _without_unused_fields(each) for key, each in value.items()}
        return without_unused_traits(value)
    used = {}
    for name, unused in _unused_values(type(value)):  # type: ignore[arg-type]  # classes can be hashed
        part = getattr(value, name)
        if unused is MISSING or part != unused:
            used[name] = part if isinstance(part, _PLAIN_TYPES) else _without_unused_fields(part)
    return used


_PLAIN_TYPES: Final = (str, int, type(None), tuple)


@cache
def _unused_values(cls: type[Any]) -> tuple[tuple[str, object], ...]:
    """Return each field with the value at which it is left out, or with MISSING if it never is."""
    defaults = later_defaults(cls)  # type: ignore[arg-type]  # classes can be hashed
    return tuple((field.name, defaults.get(field.name, MISSING)) for field in fields(cls))


def without_unused_traits(value: object) -> object:
    """Return type declarations without the traits that have their default. Any other value is returned as it is."""
    if isinstance(value, (RegisteredType, TypeDeclaration, PropertyInfo)):
        defaults = PROPERTY_TRAITS if isinstance(value, PropertyInfo) else TYPE_TRAITS
        named = ((field.name, getattr(value, field.name)) for field in fields(value))
        return {name: without_unused_traits(part) for name, part in named if part != defaults.get(name, MISSING)}
    if isinstance(value, tuple) and value and isinstance(value[0], (TypeDeclaration, PropertyInfo)):
        return tuple(map(without_unused_traits, value))
    if isinstance(value, dict) and isinstance(next(iter(value.values()), None), RegisteredType):
        return {key: without_unused_traits(known) for key, known in value.items()}
    return value


def _has_later_fields(value: object) -> bool:
    return type(value) is Config or find_tag(type(value)) in LATER_FIELDS


# --- any value -------------------------------------------------------------------------------------------------------


def encode_value(value: object, *, max_bytes: int = VALUE_BYTES_MAX) -> bytes:
    """Encode a dataclass, together with the tag of its class, in at most ``max_bytes``.

    Fields may have any type that the configuration uses: integers, strings, enums, tuples, frozensets, mappings,
    optional values and other dataclasses. Unions of dataclasses are not supported.

    Raises ClusterError(``too-large``, ``not-encodable``) like encode_proposal.
    """
    assert is_dataclass(value), f"{value!r} is not a dataclass"
    assert not isinstance(value, (Proposal, Batch)), "proposals have their own format: use encode_proposal"
    name = tag_of(type(value))
    return _encode([name, value], f"a {name}", max_bytes)


def decode_value[T](cls: type[T], data: bytes, max_bytes: int = VALUE_BYTES_MAX) -> T:
    """Decode a value of one class.

    Raises ClusterError with ``remote`` set: ``malformed-value`` if the data is not such a value or exceeds
    ``max_bytes``, ``unknown-form`` for an unknown format version.
    """
    value: T = decode_one_of(cls, data, max_bytes)
    return value


def decode_one_of(union: Any, data: bytes, max_bytes: int = VALUE_BYTES_MAX) -> Any:
    """Decode a value from a union of dataclasses, such as ``MonitorCommand``. Raises like decode_value."""
    classes = _classes_by_tag(union)
    with _DecodeGuard("value") as guard:
        name, raw = _TAGGED.decode(guard.payload(data, max_bytes))
        cls = classes.get(name)
        if cls is None:
            raise _MalformedError(f"{name[:64]!r} is not one of {', '.join(classes)}")
        return _decoder(cls).decode(raw)


@cache
def _classes_by_tag(union: Any) -> Mapping[str, type[Any]]:
    classes = get_args(union) if get_origin(union) in (Union, UnionType) else (union,)
    return {tag_of(cls): cls for cls in classes}


def _decoder(cls: type[Any]) -> msgspec.msgpack.Decoder[Any]:
    """Return the decoder of a class. Decoders are created on first use, since most processes need only a few."""
    known = _DECODERS.get(cls)
    return known if known is not None else _DECODERS.setdefault(cls, msgspec.msgpack.Decoder(cls))


_DECODERS: Final[dict[type[Any], msgspec.msgpack.Decoder[Any]]] = {}


# --- plain values, for JSON and for programs -------------------------------------------------------------------------


def to_plain(value: object) -> Any:
    """Convert a value to JSON types: dicts with string keys, lists, strings, numbers, booleans and None."""
    # Built-in containers may be large. Python code converts them, because msgspec would hold the GIL throughout.
    if value is None or type(value) in (str, int, bool):
        return value
    if type(value) is list or type(value) is tuple:
        return [to_plain(item) for item in value]
    if type(value) is dict and set(map(type, value)) <= {str}:
        return {key: to_plain(item) for key, item in value.items()}
    return _tuples_to_lists(msgspec.to_builtins(value, str_keys=True, enc_hook=encodable))


def from_plain[T](cls: type[T], plain: object) -> T:
    """Invert to_plain for a type that contains no union of dataclasses.

    Raises ClusterError(``malformed-value``, remote) if the value does not match the type.
    """
    with _DecodeGuard("value"):
        return msgspec.convert(plain, cls, strict=True, str_keys=True)


def _tuples_to_lists(plain: Any) -> Any:
    if isinstance(plain, dict):
        return {key: _tuples_to_lists(each) for key, each in plain.items()}
    if isinstance(plain, (list, tuple)):
        return [_tuples_to_lists(each) for each in plain]
    return plain


# --- shared helpers ---------------------------------------------------------------------------------------------------


class _MalformedError(Exception):
    """Malformed input. _DecodeGuard converts it to a ClusterError that names the kind of value."""


class _DecodeGuard:
    """Context manager that checks format version and length, and converts every decoding failure to a ClusterError."""

    def __init__(self, what: str) -> None:
        self._what = what

    def payload(self, data: bytes, max_bytes: int, *, newest: int = FORMAT_VERSION) -> memoryview:
        """Return the data after the version byte."""
        if len(data) > max_bytes:
            raise _MalformedError(f"it is {len(data)} bytes long; at most {max_bytes} are accepted")
        if not data:
            raise _MalformedError("it is empty")
        if not FORMAT_VERSION <= data[0] <= newest:
            raise ClusterError(
                "unknown-form",
                f"a {self._what} has format version {data[0]}, but this release of clussvc reads up to version "
                f"{newest}; upgrade all nodes to the newest release that runs on any of them",
                remote=True,
            )
        return memoryview(data)[1:]

    def __enter__(self) -> _DecodeGuard:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        # Untrusted MessagePack can have bad structure, types or strings, or unbounded nesting.
        if isinstance(
            error, (_MalformedError, msgspec.MsgspecError, zlib.error, ValueError, TypeError, RecursionError)
        ):
            detail = "it is nested too deeply" if isinstance(error, RecursionError) else str(error)
            raise ClusterError(
                f"malformed-{self._what}",
                f"a {self._what} cannot be read: {detail[:300]}; it was refused and nothing was changed",
                remote=True,
            ) from error


def _encode(message: object, what: str, max_bytes: int, *, version: int = FORMAT_VERSION) -> bytes:
    buffer = bytearray([version])
    try:
        _ENCODER.encode_into(message, buffer, 1)
    except (OverflowError, UnicodeError, RecursionError, TypeError) as error:
        raise ClusterError("not-encodable", f"{what} cannot be encoded: {error}") from error
    if len(buffer) > max_bytes:
        raise ClusterError(
            "too-large",
            f"{what} would be {len(buffer)} bytes long, but at most {max_bytes} are allowed; use shorter values",
        )
    return bytes(buffer)


def _numbers_fit(value: object) -> bool:
    """Return whether the database can store all integers in the value. This is checked before a proposal enters the
    log, because every node must store a committed entry.
    """
    if value is None or isinstance(value, str):
        return True
    if isinstance(value, int):
        return -_INT_MAX <= value <= _INT_MAX
    if isinstance(value, Mapping):
        return all(map(_numbers_fit, value.values()))
    if isinstance(value, (tuple, list)):
        return all(map(_numbers_fit, value))
    if is_dataclass(value):
        return all(_numbers_fit(getattr(value, field.name)) for field in fields(value))
    return True
