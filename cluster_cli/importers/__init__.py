"""Importers: translate the configuration of Pacemaker, keepalived, Samba and NFS servers into a cluster's."""

from typing import Final

OCF_TYPE: Final = "OCF Agent"
