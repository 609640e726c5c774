"""Internal. Sessions: how they are stored, checked, listed and ended."""
