"""The guide to ResetConnections."""

from tests.guides.catalog import Guide, new_lab

GUIDES = (Guide(page="how-to/reset-connections.md", needs=("curl",), setup=new_lab("--cluster loopback")),)
