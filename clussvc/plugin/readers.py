"""The base class of a resource that keeps an address for read-only clients with a healthy replica."""

from clussvc.replication.sdk.reader import REPLAY_LIMITS, ReaderType

__all__ = ["REPLAY_LIMITS", "ReaderType"]
