"""Active Directory membership of a File Server: its computer account, its winbindd and its keytab."""
