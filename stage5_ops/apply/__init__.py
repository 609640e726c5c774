"""`dts apply`: makes jobs and schedules match the files in a folder."""
