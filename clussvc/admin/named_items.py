"""Changes of single items in the lists of variables, settings and files, as in ``Environment.PORT=8000``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from clussvc.api.support.arguments import DOCUMENT_LIST, Assigned
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.security.mask import MASK
from clussvc.model.security.secrets import masked_value, with_secrets_kept
from clussvc.model.settings import FILES_BYTES_MAX
from clussvc.model.user_input.channel_settings import HEADERS
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, file_of, parse_item
from clussvc.model.user_input.programs import FILE_LISTS, HEADER_LISTS, SETTING_LISTS, VARIABLE_LISTS, split_entry


def list_of(info: TypeDeclaration | None, name: str) -> str:
    """Return the declared list of which a name addresses one item; empty if it does not."""
    list_name, key = split_entry(name)
    if list_name.casefold() in HEADER_LISTS:
        return HEADERS if key and info is None else ""
    known = info.property_named(list_name) if info and key and not info.property_named(name) else None
    if known is None or known.kind != "M":
        return ""
    if list_name.casefold() in SETTING_LISTS and known.syntax != "settings":
        return ""
    return known.name


def item_names(list_name: str, stored: PropertyValue | None) -> list[str]:
    """Return the names of a list's items. An item without a name is left out, because all of it may be secret."""
    listed = _items(stored)
    if list_name.casefold() in FILE_LISTS:
        return [parse_item(item).path for item in listed]
    separator = ":" if list_name.casefold() in HEADER_LISTS else "="
    names = (item.partition(separator)[0].strip() for item in listed if separator in item)
    return list(dict.fromkeys(names))


def has_item(stored: PropertyValue | None, name: str) -> bool:
    """Return whether a list has the item that ``LIST.NAME`` addresses."""
    try:
        with_item(stored, name, None)
    except ValueError:
        return False
    return True


def items_named(stored: PropertyValue | None, name: str) -> tuple[str, ...]:
    """Return the items that ``LIST.NAME`` addresses. A server's parameter can have several."""
    if not has_item(stored, name):
        return ()
    others = set(with_item(stored, name, None) or ())
    return tuple(item for item in _items(stored) if item not in others)


def _items(stored: PropertyValue | None) -> tuple[str, ...]:
    return stored if isinstance(stored, tuple) else (stored,) if isinstance(stored, str) and stored else ()


def with_item(stored: PropertyValue | None, name: str, given: Assigned | None) -> tuple[str, ...] | None:
    """Return a list after setting or removing the named item; None if it is then empty. Raises ValueError."""
    list_name, key = split_entry(name)
    is_file = list_name.casefold() in FILE_LISTS
    listed = _items(stored)
    if list_name.casefold() in SETTING_LISTS:
        return _with_setting(listed, key, given) or None
    if list_name.casefold() in HEADER_LISTS:
        return _with_header(listed, key, given) or None
    items = {parse_item(item).path if is_file else item.partition("=")[0]: item for item in listed}
    if given is None:
        if items.pop(key, None) is None:
            raise ValueError(f"it is not set; there are: {', '.join(items) or 'none'}")
    elif given.text == MASK:
        if key not in items:
            raise ValueError(f"{MASK} stands for a secret that is not stored; give the secret")
    elif not is_file:
        items[key] = _with_stored_secrets(f"{key}={given.text}", items.get(key))
    else:
        file = parse_item(given.parts[0]) if given.format == DOCUMENT_LIST else file_of(key, given.text)
        # New content keeps the options.
        options = {**(parse_item(items[key]).options if key in items else {}), **file.options}
        item = file_of(file.path, {**options, "content": file.content}).item
        items[key] = _with_stored_secrets(item, items.get(key))
    return tuple(items.values()) or None


def _with_stored_secrets(item: str, stored: str | None) -> str:
    """Return an item with the stored secrets in place of the masks that it was shown with. Raises ValueError."""
    if stored is None or MASK not in item or masked_value(stored) == stored:
        return item
    kept = with_secrets_kept(item, stored, whole=False)
    if kept is None:
        raise ValueError(f"it is not clear which secret {MASK} stands for; give the secret")
    return str(kept)


def _with_setting(listed: tuple[str, ...], name: str, given: Assigned | None) -> tuple[str, ...]:
    """Replace or remove every item of that name. The others keep their order and repetitions, which can matter."""
    key = _setting_key(name)
    keys = [_setting_key(item) for item in listed]
    others = [item for item in listed if _setting_key(item) != key]
    if given is None:
        if key not in keys:
            raise ValueError(f"it is not set; there are: {', '.join(_setting_names(listed)) or 'none'}")
        return tuple(others)
    if given.text == MASK:
        if key not in keys:
            raise ValueError(f"{MASK} stands for a secret that is not stored; give the secret")
        return listed
    position = keys.index(key) if key in keys else len(others)
    others.insert(position, f"{name}={given.text}")
    return tuple(others)


def _with_header(listed: tuple[str, ...], name: str, given: Assigned | None) -> tuple[str, ...]:
    """Replace or remove the HTTP header of that name, in any case."""
    headers = {item.partition(":")[0].strip().casefold(): item for item in listed}
    key = name.casefold()
    if key not in headers and (given is None or given.text == MASK):
        raise ValueError(f"it is not set; there are: {', '.join(item_names(HEADERS, listed)) or 'none'}")
    if given is None:
        del headers[key]
    elif given.text != MASK:
        headers[key] = f"{name}: {given.text}"
    return tuple(headers.values())


def _setting_key(item: str) -> str:
    """Return the name without what servers ignore in it: case, spaces, and the choice between ``-`` and ``_``."""
    name = item.partition("=")[0]
    return re.sub(r"\s", "", name).replace("-", "_").casefold()


def _setting_names(items: tuple[str, ...]) -> list[str]:
    return [item.partition("=")[0].strip() for item in items if "=" in item]


def dropped_setting_notes(
    info: TypeDeclaration,
    present: Mapping[str, PropertyValue],
    changes: Mapping[str, PropertyValue | None],
    assigned: list[Assigned],
) -> Iterator[str]:
    """Yield a note if a command line that gives the whole of Settings leaves out stored parameters."""
    is_typed = any(one.name.casefold() == "settings" and one.format is None for one in assigned)
    name = list_of(info, "Settings.NAME")
    old = present.get(name)
    new = changes.get(name)
    if not is_typed or not new or not isinstance(old, tuple) or not isinstance(new, tuple):
        return
    kept = {_setting_key(item) for item in new}
    dropped = [setting for setting in _setting_names(old) if _setting_key(setting) not in kept]
    if dropped:
        yield f"The new {name} leave out {', '.join(dropped)}. To change only one parameter, use {name}.NAME=VALUE."


def without_comments(name: str, value: PropertyValue) -> PropertyValue:
    """Drop the blank lines and comments from variables that were read from a file."""
    if name.casefold() not in VARIABLE_LISTS or not isinstance(value, tuple):
        return value
    return tuple(item for item in value if item.strip() and not item.lstrip().startswith("#"))


def oversized_files(
    present: Mapping[str, PropertyValue], changes: Mapping[str, PropertyValue | None]
) -> tuple[str, str] | None:
    """Return the changed list with which the files of a resource would be too large, and the reason."""
    values = {**present, **changes}
    lists = {name: items for name in (FILES, SECRET_FILES) if isinstance(items := values.get(name), tuple)}
    size = sum(len(item.partition("\n")[2].encode(errors="replace")) for items in lists.values() for item in items)
    changed = [name for name in lists if name in changes]
    if not changed or size <= FILES_BYTES_MAX:
        return None
    limit = f"the limit is {FILES_BYTES_MAX} ({FILES_BYTES_MAX >> 10} KiB)"
    return changed[0], f"all files together take {size} bytes, and {limit}; install larger ones with the program"
