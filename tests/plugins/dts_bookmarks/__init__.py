"""Bookmarks: names for links. The example of a plug-in in docs/recipes.md."""
