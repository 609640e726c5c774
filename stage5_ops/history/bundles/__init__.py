"""Bundles: the files that jobs and tasks bring, in the archive's object store."""
