"""Parses the JSON and YAML that people write. Input that could lose text is refused, with its line."""
