"""Downloads jobs from the console as one file for `dts apply`."""
