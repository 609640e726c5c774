"""Tasks that bring their dependencies: uv builds an environment for each PEP 723 header or project."""
