"""`dts apply`: makes jobs, schedules and calendars match the files in a folder."""
