"""Optional features of Samba servers and shares, and the administrator's own settings."""
