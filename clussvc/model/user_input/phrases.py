"""Lists of names as parts of sentences."""

from __future__ import annotations

from collections.abc import Iterable, Sequence


def joined(items: Iterable[object], conjunction: str = "and") -> str:
    """Join items for a sentence: ``A, B and C``."""
    *first, last = [*map(str, items)] or [""]
    return f"{', '.join(first)} {conjunction} {last}" if first else last


def shortened(text: str, limit: int) -> str:
    """Cut a text that exceeds the limit after its last whole sentence, or else mark the cut."""
    if len(text) <= limit:
        return text
    end = text.rfind(". ", limit // 2, limit)
    return text[: end + 1] if end > 0 else f"{text[: limit - 3]}..."


def abbreviated(names: Sequence[str], limit: int, total: int = 0) -> str:
    """Join the first names for a sentence, and count the rest: ``A, B and 3 more``.

    ``total`` is their number if some have already been left out.
    """
    shown = names[:limit]
    omitted = (total or len(names)) - len(shown)
    return ", ".join(shown) + (f" and {omitted} more" if omitted > 0 else "")


def as_sentence(text: str) -> str:
    """End a text with a full stop."""
    return text if text.endswith((".", "?", "!")) else f"{text}."


def failure_lines(error: str, output: str = "", result: str = "", next_step: str = "") -> list[str]:
    """Return the labelled lines in which every command shows a failure. Empty parts are left out."""
    parts = {"Error": as_sentence(error), "Output": output, "Result": result and as_sentence(result), "Next": next_step}
    return [f"{label}: {text}" for label, text in parts.items() if text]
