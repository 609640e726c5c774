"""Signed requests from other systems that start jobs."""
