"""The Generic Service type: systemd units and init scripts."""
