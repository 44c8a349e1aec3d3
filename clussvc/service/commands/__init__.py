"""The commands of ``clussvc``.

Their functions import what they need, so that a command starts quickly and a missing library can be reported.
"""
