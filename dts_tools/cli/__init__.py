"""The `dts` command. Each command is a click command that commands/__init__.py or an entry point names."""
