"""The wording of errors and notes. Only a line with an option such as ``/status`` gets that of Windows."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from clussvc.model import messages
from clussvc.model.messages import Suggestion, Syntax
from cluster_cli.cluster_exe.spec import ObjectSpec
from cluster_cli.cluster_exe.syntax import is_option, object_in
from cluster_cli.output import render

_SLASH_OPTION: Final = re.compile(r"(?<![^\s'(\[])/([a-z]+)(?![\w/-]|\.\w)(:(?=\S))?")


def has_slash(args: Sequence[str]) -> bool:
    """Return whether a line has an option that begins with a slash."""
    return any(word.startswith("/") and is_option(word) for word in args)


class Wording:
    """Words the messages for one line."""

    def __init__(self, args: Sequence[str]) -> None:
        self._args = args
        self.is_windows = has_slash(args)

    def sentence(self, message: str) -> str:
        """Return a message with its options and commands as this line would spell them."""
        if self.is_windows:
            return messages.render(message, Syntax.CLUSTER_EXE)
        spec = object_in(self._args)
        texts = []
        for part in messages.parts_of(message):
            if isinstance(part, Suggestion):
                texts.append(part.spelled(Syntax.LINUX))
            else:
                texts.append(_with_dashes(part if isinstance(part, str) else part.spelled(Syntax.CLUSTER_EXE), spec))
        return "".join(texts)

    def failure(self, status: int, message: str) -> str:
        """Return the lines that report a failure."""
        labelled = render.labelled_lines(message)
        if self.is_windows:
            return render.failure(status, message if labelled else self.sentence(message))
        return "\n".join(labelled) or f"Error: {self.sentence(message)}"


def _with_dashes(text: str, spec: ObjectSpec) -> str:
    """Spell the object's options as ``--name=VALUE``, which this syntax accepts too."""

    def respell(option: re.Match[str]) -> str:
        if spec.option(option[1]) is None:
            return option[0]
        return f"--{option[1]}{'=' if option[2] else ''}"

    return _SLASH_OPTION.sub(respell, text)
