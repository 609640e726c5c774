"""Keeping dts running on a machine: `dts server`, its systemd service, and backups."""
