"""The layout of stored and sent values as lines of text, without any name of a Python class.

Run as a program with a release on PYTHONPATH, it prints the layout of that release's Raft log. The files
``level-N.txt`` were generated this way and never change.
"""

from __future__ import annotations

import typing

import msgspec.inspect as kinds


def lines_of(path, annotation):
    """A line for each field, each enum value and each simple type that the annotation contains."""
    return _lines(path, kinds.type_info(annotation))


def _lines(path, kind):
    match kind:
        case kinds.Metadata():
            yield from _lines(path, kind.type)
        case kinds.DataclassType() | kinds.NamedTupleType() | kinds.StructType():
            yield f"{path}: record"
            for field in kind.fields:
                yield from _lines(f"{path}.{field.name}", field.type)
        case kinds.UnionType():
            for each in kind.types:
                yield from _lines(path, each)
        case kinds.EnumType():
            yield from (f"{path}: = {each.value}" for each in kind.cls)
        case kinds.LiteralType():
            yield from (f"{path}: = {each}" for each in kind.values)
        case kinds.DictType():
            yield from _lines(f"{path}.<key>", kind.key_type)
            yield from _lines(f"{path}.<value>", kind.value_type)
        case kinds.TupleType():
            for position, each in enumerate(kind.item_types):
                yield from _lines(f"{path}.<{position}>", each)
        case kinds.CollectionType():
            yield from _lines(f"{path}.<item>", kind.item_type)
        case _:
            yield f"{path}: {type(kind).__name__.removesuffix('Type').lower()}"


def optional_paths(path, kind):
    """The paths of the fields that have a default, at any depth."""
    match kind:
        case kinds.DataclassType() | kinds.NamedTupleType() | kinds.StructType():
            for field in kind.fields:
                if not field.required:
                    yield f"{path}.{field.name}"
                yield from optional_paths(f"{path}.{field.name}", field.type)
        case kinds.UnionType():
            for member in kind.types:
                yield from optional_paths(path, member)
        case kinds.DictType():
            yield from optional_paths(f"{path}.<value>", kind.value_type)
        case kinds.CollectionType():
            yield from optional_paths(f"{path}.<item>", kind.item_type)


def log_lines(tag_of, level):
    """The updates, the configuration, and the common properties that ``apply`` accepts at that level."""
    from clussvc.model.config import Config
    from clussvc.model.properties import common
    from clussvc.state.updates import Batch, Update

    found = set(lines_of("Config", Config))
    for cls in typing.get_args(Update):
        if cls is not Batch:
            found.update(lines_of(tag_of(cls), cls))
    for kind, known in common.PROPERTIES.items():
        for each in known:
            if each.level <= level and not each.read_only:
                accepted = f"{each.kind} {each.minimum}..{each.maximum} {[*each.also, *each.choices]}"
                found.add(f"property {kind} {each.name}: {accepted}")
    return found


if __name__ == "__main__":
    from clussvc.model.tags import tag_of

    print("\n".join(sorted(log_lines(tag_of, level=99))))
