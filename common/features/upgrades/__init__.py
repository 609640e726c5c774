"""Keeps work away from processes whose stage or release can't handle it."""
