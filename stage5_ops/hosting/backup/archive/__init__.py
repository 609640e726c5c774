"""The archive in a backup: its rows and objects, in a form that depends on no database."""
