"""Tasks that submit tasks."""
