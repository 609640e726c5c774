"""The table of days in the console."""
