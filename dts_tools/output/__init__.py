"""What commands, demos and the course share for their output: escaped text, tables and exit codes."""
