"""API tokens that are kept in the store."""
