"""Migrations. The script next-release adds one for each release."""
