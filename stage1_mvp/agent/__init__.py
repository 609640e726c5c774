"""The agent takes tasks, runs them and reports their results. The folder `safety` has its fence, lease and spool."""

from common.moved import names_of

__getattr__ = names_of("stage1_mvp.agent.runner", folders=__path__)
