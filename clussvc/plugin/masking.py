"""Cutting a program's output without exposing a part of a secret. Added in version 2 of the interface."""

from clussvc.system.masking import head, tail

__all__ = ["head", "tail"]
