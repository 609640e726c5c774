"""The command-line clients that dts names in its output, and the launchers that put them on PATH."""
