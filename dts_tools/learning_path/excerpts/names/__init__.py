"""Explains the names that the excerpts of `dts read` use without defining them, in each language."""
