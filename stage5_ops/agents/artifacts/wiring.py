"""Builds artifacts into an agent of stage 5, direct or joined."""

from functools import partial

from common.executors.directory_pool import DirectoryPool
from common.process.service import Service
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.agents.artifacts.executor import ArtifactsExecutor, has_artifacts
from stage5_ops.agents.artifacts.needs import NeededArtifacts
from stage5_ops.agents.artifacts.server import KnownLimits, Server
from stage5_ops.agents.artifacts.spool import ArtifactSpool
from stage5_ops.agents.artifacts.uploader import Uploader
from stage5_ops.agents.secrets.wiring import owner_of
from stage5_ops.agents.users.task_users import AgentUsers


def support_artifacts(process: AgentProcess, users: AgentUsers, transfers: Server, questions: Server) -> Service:
    """Let this boot keep and fetch files. Returns a service to start first, so that it is stopped last.

    Call it before `support_secrets`, which then masks the errors. `transfers` must have connections of its own.
    `questions` asks for the limits, which a task may wait for.
    """
    resources = process.resources
    settings, clock = resources.settings, resources.clock
    folder = settings.home / "artifacts" / resources.member
    spool = resources.close_later(ArtifactSpool(folder, resources.boot_id, settings.artifacts_spool))
    limits = KnownLimits(questions, settings, clock)
    directories = DirectoryPool(process.work_directory.path, "artifacts")
    owner = partial(owner_of, users)
    process.executors = {
        type_: ArtifactsExecutor(executor, owner, directories, spool, limits)
        for type_, executor in process.executors.items()
    }
    process.progress_files.has_artifacts = has_artifacts
    process.needed_files = NeededArtifacts(transfers, limits, clock)
    return Uploader(spool, transfers, clock, settings.drain, process.signals.hurry)
