"""Builds `files` into an agent of stage 5, direct or joined."""

from common.features.upgrades.versions import FILES
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.agents.artifacts.server import Server
from stage5_ops.agents.bundles.cache import BundleCache
from stage5_ops.agents.bundles.executor import FilesExecutor


def support_bundles(process: AgentProcess, transfers: Server) -> None:
    """Let this boot run tasks with `files`. Call it after `support_dependencies`, whose executor reads them."""
    resources, work_dir = process.resources, process.work_directory.path.absolute()
    cache = BundleCache(resources.settings.home / "bundles" / resources.member, resources.settings.files_cache)
    process.executors = {
        type_: FilesExecutor(executor, cache, transfers, work_dir, resources.clock)
        for type_, executor in process.executors.items()
    }
    process.supported_task_fields.append(FILES)
