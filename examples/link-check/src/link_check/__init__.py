"""Checks that the pages of a site answer."""
