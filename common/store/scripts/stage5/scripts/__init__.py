"""Scripts that serve only stage 5, but whose callers are in `common`."""
