"""Script loader: reads and executes the file of a Generic Script, and finds its entry points by name."""

from __future__ import annotations

import functools
import marshal
import os
import re
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from types import CodeType, ModuleType
from typing import Any, Final, cast

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import ExceptionRaised
from clussvc.model.user_input.text import NotUtf8
from clussvc.plugin.sdk.errors import describe_error
from clussvc.plugin.sdk.signatures import OPTIONAL_FUNCTIONS, has_parameters
from clussvc.system.guarded import GuardedPath

MODULE_NAME: Final = "clussvc_script"
SCRIPT_BYTES_MAX: Final = 1 << 20
COMPILED_MAX: Final = 64
"""Number of compiled scripts that are cached by their text. A start and a validation load a script several times."""

BASIC_ENTRY_POINTS: Final = ("open", "online", "offline", "terminate", "looks_alive", "is_alive", "close")

_OPEN_MISCALLED: Final = ("TypeError: open() takes 1 positional", "TypeError: open() got an unexpected keyword")

_BUNDLED: Final = GuardedPath(__file__).parents[4] / "resource_scripts"
_IN_AN_INSTALLATION: Final = re.compile(
    r"(/usr/lib|/opt)/clussvc(/[^/]+)?/lib(64)?/python3[.\d]+/site-packages/resource_scripts/\w+\.py"
)
"""Paths of bundled scripts that templates have stored. They contain the version of the package or of Python."""

_handed_over: Final[dict[tuple[str, bytes], bytes]] = {}
"""The code of the script that this process has opened, by its path and text. Its checks load it again."""

Functions = dict[str, Callable[..., object]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Script:
    """A script that has been executed."""

    path: str
    text: bytes
    code: CodeType
    module: ModuleType
    functions: Functions
    """Its entry points."""

    @property
    def names(self) -> dict[str, Any]:
        """Its globals."""
        return vars(self.module)


def folded(name: str) -> str:
    """Return a name without case and underscores, so that LooksAlive and looks_alive compare equal."""
    return name.casefold().replace("_", "")


@dataclass(frozen=True, slots=True)
class CompiledScript:
    """A script in a form that can pass to another worker. Compiling it again would double the time of its start."""

    path: str
    text: bytes
    marshalled: bytes


def compile_script(path: str, known: CompiledScript | None) -> CompiledScript:
    """Read and compile a script, unless it is still the ``known`` one. Raises like ``load_script``."""
    text = read_script(path)
    if known is not None and (known.path, known.text) == (path, text):
        return known
    return CompiledScript(path, text, marshal.dumps(_compile(path, text)))


def load_script(path: str, compiled: CompiledScript | None = None) -> Script:
    """Execute a script and find its entry points. ``compiled`` replaces the content of the file.

    Raises ClusterError: ``script-unreadable``, ``script-too-long``, ``script-syntax``, ``script-failed``,
    ``script-incomplete``.
    """
    if compiled is not None:
        _handed_over.clear()
        _handed_over[path, compiled.text] = compiled.marshalled
    text = read_script(path) if compiled is None else compiled.text
    code = _compile(path, text)
    module = module_from_spec(ModuleSpec(MODULE_NAME, SourceFileLoader(MODULE_NAME, path)))
    module.__file__ = _current_path(path)
    names = vars(module)
    try:
        exec(code, names)  # noqa: S102 -- the administrator configured this program, like any other
    except BaseException as error:
        raise ClusterError("script-failed", f"the script failed while it was loaded: {explain(error, path)}") from error
    functions = {name: names[name] for name in BASIC_ENTRY_POINTS if callable(names.get(name))}
    for name, parameters in OPTIONAL_FUNCTIONS.items():
        if callable(names.get(name)) and has_parameters(names[name], *parameters):
            functions[name] = names[name]
    missing = [name for name in ("looks_alive", "is_alive") if name not in functions]
    if missing:
        hints = [
            f"; rename {own} to {name}"
            for name in missing
            for own in names
            if own != name and folded(own) == folded(name)
        ]
        raise ClusterError(
            "script-incomplete",
            f"the script {path} does not define {' and '.join(missing)}, which it must{''.join(hints)}",
        )
    return Script(path=path, text=text, code=code, module=module, functions=functions)


def read_script(path: str) -> bytes:
    """Return the bytes of a script. Raises ClusterError: ``script-unreadable``, ``script-too-long``."""
    try:
        with open(GuardedPath(_current_path(path)).open_descriptor(os.O_RDONLY, private=True), "rb") as script:
            text = script.read(SCRIPT_BYTES_MAX + 1)
    except OSError as error:
        raise ClusterError(
            "script-unreadable",
            f"the script {path} cannot be read: {error.strerror}; it must be at the same path on every possible owner",
        ) from error
    if len(text) > SCRIPT_BYTES_MAX:
        raise ClusterError("script-too-long", f"the script {path} is longer than {SCRIPT_BYTES_MAX} bytes")
    return text


def script_exposure(path: str) -> str:
    """Return why another user could replace a script, or "". A bundled one is as safe as the product itself."""
    script = GuardedPath(_current_path(path))
    return "" if script.parent == _BUNDLED else script.exposure()


def _current_path(path: str) -> str:
    """Return the path, or this release's script if the path names a bundled script of a missing installation."""
    if not _IN_AN_INSTALLATION.fullmatch(path) or GuardedPath(path).exists():
        return path
    return str(_BUNDLED / os.path.basename(path))


@functools.lru_cache(maxsize=COMPILED_MAX)
def _compile(path: str, text: bytes) -> CodeType:
    if marshalled := _handed_over.get((path, text)):
        return cast(CodeType, marshal.loads(marshalled))  # noqa: S302 -- an earlier worker of the resource wrote it
    try:
        return compile(text, path, "exec", dont_inherit=True)
    except (SyntaxError, ValueError) as error:
        if b"\0" in text:
            # Python's own message hides the cause.
            if text[2:4] == b"\r\n":
                problem = f"the script {path} is not a text file: it is compiled; give the path of its source"
            else:
                problem = str(NotUtf8(f"the script {path}", text.count(b"\n", 0, text.index(b"\0")) + 1))
            raise ClusterError("script-syntax", problem) from error
        line = f", line {error.lineno}" if isinstance(error, SyntaxError) and error.lineno else ""
        raise ClusterError(
            "script-syntax", f"the script {path} is not valid Python: {getattr(error, 'msg', error)}{line}"
        ) from error


def explain(error: BaseException, path: str) -> str:
    """Describe an error, with the line of the script in which it was raised."""
    described = describe_error(error)
    text = described + (f" [{error.code}]" if isinstance(error, ClusterError) else "")
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename == path]
    if isinstance(error, SystemExit):
        text += "; a script must return or raise instead of calling exit"
    elif any(frame.name == "open" for frame in frames[1:]) or text.startswith(_OPEN_MISCALLED):
        text += "; an entry point named open hides Python's open(), so use io.open or pathlib.Path.open for files"
    if frames:
        text += f" ({path}, line {frames[-1].lineno})"
    if isinstance(described, ExceptionRaised):
        return described.with_fields(message=described.message + text[len(described) :])
    return text
