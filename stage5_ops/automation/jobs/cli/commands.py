"""The commands of this plug-in."""

from stage5_ops.automation.jobs.cli.job import job
from stage5_ops.automation.jobs.cli.run import run

COMMANDS = [run, job]
