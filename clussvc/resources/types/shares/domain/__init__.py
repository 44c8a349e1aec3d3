"""Active Directory membership of a File Server: its computer account, its winbindd and its keytab.

Samba expects one winbindd on each machine, so each server has its own mount namespace. It is a slave of the node's, or
its copies of the mounts would keep other groups' disks in use.
"""
