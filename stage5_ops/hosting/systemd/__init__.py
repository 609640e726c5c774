"""`dts service`: installs dts as a systemd service."""
