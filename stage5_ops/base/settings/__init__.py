"""The settings that servers share: which they are, what the store remembers, and which value counts."""
