"""Finds installed packages by the entry point group ``clussvc.plugins``, without running any of their code.

The entry points are read directly, because importing ``importlib.metadata`` would slow down every command. For the
same reason, ``pathlib`` is imported only where a caller needs a ``Path``.
"""

from __future__ import annotations

import contextlib
import importlib
import os
import re
import sys
from collections.abc import Collection, Iterator, Sequence
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.admin.packages.manifest import Manifest
from clussvc.api.requests import DECLARED, MODULES, Declaration
from clussvc.model.errors import ClusterError, error_text

if TYPE_CHECKING:
    from pathlib import Path

ENTRY_POINT_GROUP: Final = "clussvc.plugins"
BROKEN: Final = "plugin-broken"
_BROKEN_HELP: Final = "This plug-in is broken. Run it to see why."
_WORD: Final = r"[a-z][a-z0-9-]{0,29}"
_KEYS: Final = {"help": str, "types": list, "object": str, "api_version": int, "read_only_jobs": list}


class Packages:
    """The packages of this release and the installed ones. The service and the front ends pass it down."""

    def __init__(
        self, built_in: Sequence[Manifest], *, api_version: int, templates: str = "", short_forms: Sequence[str] = ()
    ) -> None:
        """``api_version`` is that of the plug-in interface."""
        self.short_forms = tuple(short_forms)
        """The modules that declare a short form of a file; see :mod:`clussvc.admin.document.short_forms`."""
        self.built_in = tuple(built_in)
        self._templates = templates
        self._api_version = api_version
        self._installed: tuple[Manifest, ...] | None = None

    @property
    def templates(self) -> Path | None:
        """The directory of this release's templates that belong to no package."""
        from pathlib import Path

        return Path(self._templates) if self._templates else None

    def installed(self, *, fresh: bool = False) -> tuple[Manifest, ...]:
        """Return the installed packages. With ``fresh``, also those that were installed since the last call."""
        if fresh or self._installed is None:
            self._installed = self._search()
        return self._installed

    def ignored(self) -> list[tuple[str, str]]:
        """Return the words and packages that are left out, because the word is invalid or that of a built-in one."""
        taken = {manifest.word for manifest in self.built_in}
        return [(word, package) for word, package in _entry_points() if word in taken or not re.fullmatch(_WORD, word)]

    def manifests(self, *, fresh: bool = False) -> tuple[Manifest, ...]:
        """Return the manifests of all packages, built-in ones first."""
        return (*self.built_in, *self.installed(fresh=fresh))

    def manifest_of(self, word: str) -> Manifest | None:
        """Return the manifest with that word."""
        built_in = next((manifest for manifest in self.built_in if manifest.word == word), None)
        return built_in or next((manifest for manifest in self.installed() if manifest.word == word), None)

    def load_requests(self) -> None:
        """Import the requests of the built-in packages, so that :func:`clussvc.api.find` knows them."""
        for manifest in self.built_in:
            if manifest.object:
                importlib.import_module(f"{manifest.package}.requests")

    def declarations(self) -> list[Declaration]:
        """Return all requests of this release, in the order of the reference."""
        self.load_requests()
        of_packages = (DECLARED.get(manifest.object, {}) for manifest in self.built_in)
        return [*api.declarations(), *(declaration for declared in of_packages for declaration in declared.values())]

    def _search(self) -> tuple[Manifest, ...]:
        by_word = {manifest.word: manifest for manifest in self.built_in}
        for word, package in _entry_points():
            if word not in by_word and re.fullmatch(_WORD, word):
                taken_objects = {*MODULES, *(other.object for other in by_word.values())}
                by_word[word] = _manifest(word, package, taken_objects, self._api_version)
            elif word in by_word and not by_word[word].is_built_in and by_word[word].package != package:
                problem = f"is provided by two packages, {by_word[word].package} and {package}"
                by_word[word] = by_word[word]._replace(help=_BROKEN_HELP, problem=problem)
        return tuple(sorted(set(by_word.values()) - set(self.built_in)))


def directory_of(manifest: Manifest) -> Path:
    """Return the directory of a package that has no ``problem``."""
    from pathlib import Path

    return Path(manifest.directory or Path(__file__).parents[3].joinpath(*manifest.package.split(".")))


def has_part(manifest: Manifest, name: str) -> bool:
    """Return whether the package is usable and has a module or a directory with that name."""
    path = directory_of(manifest) / name
    return not manifest.problem and (os.path.isdir(path) or os.path.isfile(f"{path}.py"))


def broken(manifest: Manifest, problem: str) -> ClusterError:
    """Return the error for a fault of the package's own code."""
    return ClusterError(BROKEN, f"The plug-in {manifest.word!r} {problem[:500]}. Fix or upgrade {manifest.package}.")


def _entry_points() -> Iterator[tuple[str, str]]:
    for directory in filter(None, sys.path):
        try:
            names = sorted(name for name in os.listdir(directory) if name.endswith((".dist-info", ".egg-info")))
        except OSError:
            continue
        for name in names:
            path = os.path.join(directory, name, "entry_points.txt")
            with contextlib.suppress(OSError, ValueError), open(path, encoding="utf-8") as file:
                section = file.read().partition(f"[{ENTRY_POINT_GROUP}]")[2].partition("\n[")[0]
                yield from re.findall(r"^(\S+?) *= *(\S+)", section, re.MULTILINE)


def _manifest(word: str, package: str, taken_objects: Collection[str], api_version: int) -> Manifest:
    import tomllib

    try:
        directory = _locate(package)
        content = tomllib.loads((directory / "manifest.toml").read_text(encoding="utf-8"))
        _check(content, taken_objects, api_version)
    except (OSError, ValueError, ImportError) as error:
        return Manifest(word, package, _BROKEN_HELP, (), problem=f"has no usable manifest.toml: {error_text(error)}")
    summary = " ".join("".join(filter(str.isprintable, part)) for part in content["help"].split())
    manifest = Manifest(word, package, summary, tuple(content["types"]), content.get("object", ""), str(directory))
    if "read_only_jobs" in content:
        return manifest._replace(read_only_jobs=tuple(content["read_only_jobs"]))
    return manifest


def _locate(package: str) -> Path:
    """Return the directory of a package. Unlike ``find_spec`` of a dotted name, this does not import its parents."""
    from pathlib import Path

    from clussvc.admin.packages.import_paths import find_package

    top, *rest = package.split(".")
    spec = find_package(top)
    for location in (spec.submodule_search_locations or ()) if spec else ():
        if Path(location, *rest).is_dir():
            return Path(location, *rest)
    raise ValueError(f"{package} is not the name of a package")


def _check(content: dict[str, object], taken_objects: Collection[str], api_version: int) -> None:
    version = content.get("api_version", 1)
    if isinstance(version, int) and version > api_version:
        raise ValueError(f"it needs version {version} of the plug-in interface, and this release has {api_version}")
    for key, value in content.items():
        if key not in _KEYS:
            raise ValueError(f"unknown key {key!r}; the keys are: {', '.join(_KEYS)}")
        if not isinstance(value, _KEYS[key]):
            raise ValueError(f"{key} must be of the type {_KEYS[key].__name__}")
        if key == "read_only_jobs" and isinstance(value, list) and not all(isinstance(job, str) for job in value):
            raise ValueError("read_only_jobs must be a list of the names of jobs")
    types, name = content.get("types"), content.get("object")
    if "help" not in content or not isinstance(types, list) or not all(isinstance(one, str) for one in types):
        raise ValueError("it needs help, which is a text, and types, which is a list of texts")
    if name is not None and (name in taken_objects or not re.fullmatch(r"[A-Z][A-Za-z0-9]{0,29}", str(name))):
        raise ValueError(f"the object name {name!r} is taken or invalid; use a name such as MyServer")
