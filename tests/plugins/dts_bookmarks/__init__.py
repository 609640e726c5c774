"""Bookmarks: names for links. The example of a plug-in in tests/plugins/README.md."""
