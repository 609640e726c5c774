"""The sources of `dts calendar import`: countries, exchanges and iCalendar files."""
