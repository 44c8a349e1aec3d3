"""Importers: translate the configuration of Pacemaker, keepalived, Samba and NFS servers into a cluster's."""
