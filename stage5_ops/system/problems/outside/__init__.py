"""Reports the problems that can't be stored: the store is down, or all of dts is."""
