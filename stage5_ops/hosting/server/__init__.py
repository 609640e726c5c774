"""`dts server`: all of dts in one command, with its data in one directory."""
