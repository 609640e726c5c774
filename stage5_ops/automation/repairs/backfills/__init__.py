"""Backfills: repairs that choose their work by its days, and not by its reason."""
