"""The data of `dts read`: places.toml chooses the excerpts, and each language has a file with their texts."""
