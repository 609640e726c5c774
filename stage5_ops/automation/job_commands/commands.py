"""The commands of this plug-in. Internal."""

from stage5_ops.automation.job_commands.job import job
from stage5_ops.automation.job_commands.run import run

COMMANDS = [run, job]
