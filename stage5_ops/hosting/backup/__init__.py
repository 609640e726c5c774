"""`dts backup` and `dts restore`."""
