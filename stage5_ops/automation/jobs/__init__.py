"""Jobs: tasks and workflows with a name, parameters and revisions.

The files in this folder define and store jobs, and start their runs. Each subfolder adds one part:

- `references` checks and fills in the values to which a job's steps refer.
- `flows` has the steps that the server runs itself: child runs, followers and `forEach`.
- `cli` has the commands `dts run` and `dts job`.
- `console` has the pages of jobs.
"""
