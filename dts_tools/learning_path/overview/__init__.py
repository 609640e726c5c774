"""The screen of `dts diff`: what a stage adds, and what it costs."""
