"""Fault matrix: outages while a partial fault lasts, compared with other cluster managers."""
