"""Tasks that submit tasks. Internal."""
