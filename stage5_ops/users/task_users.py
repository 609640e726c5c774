"""AgentUsers: runs each task of an agent as its user, or refuses it. Internal."""

import logging
import pwd
from collections.abc import Mapping
from pathlib import Path

from common.contracts import Cancellation, Executor, Output
from common.domain.errors import BadSetting
from common.domain.result import Reason, Result, failure
from common.domain.task import Task
from common.executors.call import CallExecutor
from common.executors.context import ExecutorContext
from common.executors.python_script import PythonScriptExecutor
from common.process.settings import Settings
from stage5_ops.users.account import Account
from stage5_ops.users.executors import UserExecutors, cant_switch, switches_user
from stage5_ops.users.policy import AS_ROOT, Policy, read_policy
from stage5_ops.users.work_place import WorkPlace, unusable

log = logging.getLogger("dts.users")


def task_users(settings: Settings, *, always: bool) -> "AgentUsers":
    """Return the users for one boot of an agent. For `always` see `read_policy`. Raises BadSetting."""
    return AgentUsers(read_policy(settings, always=always), settings)


class AgentUsers:
    """See common.executors.lookup.TaskUsers. It is itself the executor of all types. Thread-safe after `around`."""

    def __init__(self, policy: Policy, settings: Settings) -> None:
        self._policy, self._python_is_set = policy, bool(settings.python)
        self.names = sorted(policy.listed)
        for entry in policy.others:
            _require_rights(entry)
        self._place = WorkPlace(settings) if policy.others else None
        self.work_dir = self._place.path if self._place else None
        self._boot_dir = Path()
        self._context: ExecutorContext | None = None
        self._loaded: Mapping[str, Executor] = {}
        self._by_user: dict[str, UserExecutors] = {}
        """By the task's `user`, which is '' for most. It is empty if tasks run as the agent itself."""

    def around(self, executors: Mapping[str, Executor], context: ExecutorContext) -> Mapping[str, Executor]:
        self._loaded, self._boot_dir, self._context = executors, context.work_dir, context
        # From now on the place is not empty, so no other agent removes it.
        if self._place and (problem := self._place.prepare(self._boot_dir.parent)):
            raise unusable([problem])
        made: dict[pwd.struct_passwd, UserExecutors] = {}
        for name, entry in {"": self._policy.default, **self._policy.listed}.items():
            if entry:
                account = Account(entry, context.work_dir)
                new = UserExecutors(account, executors, context, python_is_set=self._python_is_set)
                self._by_user[name] = made.setdefault(entry, new)
        return dict.fromkeys(executors, self)

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        user = task.spec.user
        if user and user not in self._policy.listed:
            # The scheduler knows this too, but only the agent decides who runs on its machine.
            return failure(Reason.SPAWN_ERROR, f"user: this agent does not list {user!r} in DTS_USERS")
        return (self._by_user.get(user) or self._loaded[task.spec.type]).run(task, cancelled, output)

    def user_of(self, task: Task) -> pwd.struct_passwd | None:
        """Return who runs this task; None for the agent's own user, and for a task that `run` refuses."""
        return self._policy.listed.get(task.spec.user) if task.spec.user else self._policy.default

    def context_of(self, task: Task) -> ExecutorContext | None:
        """Return how programs of this task's user are run; None for a task that `run` refuses."""
        user = task.spec.user
        if user and user not in self._policy.listed:
            return None
        return self._by_user[user].context if user in self._by_user else self._context

    def has_built_in_scripts(self) -> bool:
        """Return whether PYTHON tasks are run by the executor of dts, and not by one that replaces it."""
        return isinstance(self._loaded["PYTHON"], PythonScriptExecutor)

    def check(self) -> str:
        problem = self._place.prepare(self._boot_dir) if self._place else ""
        return f"tasks can't have their directories (DTS_WORK_DIR): {problem}" if problem else ""

    def open(self) -> None:
        self.check()
        default = self._policy.default
        if default is None:
            for executor in self._loaded.values():
                if isinstance(executor, CallExecutor):
                    executor.open()
            return
        named = f", or as {', '.join(self.names)} if they name that user" if self.names else ""
        log.info("tasks run as the user %s%s, in %s", default.pw_name, named, self._boot_dir.parent)
        for type_, executor in self._loaded.items():
            if default.pw_uid and not switches_user(executor):
                log.warning("%s", cant_switch(type_, default.pw_name))
        self._by_user[""].open()

    def close(self) -> None:
        for executor in (*self._by_user.values(), *self._loaded.values()):
            if isinstance(executor, (UserExecutors, CallExecutor, PythonScriptExecutor)):
                executor.close()

    def remove(self) -> None:
        if self._place:
            self._place.remove(self._boot_dir)


def _require_rights(entry: pwd.struct_passwd) -> None:
    """Raise BadSetting if root can't become this user, as in a container without the capabilities or the uid."""
    if not Account(entry, Path()).can_run("/bin/sh", "-c", ""):
        raise BadSetting(
            f"this agent is root, but can't start /bin/sh as the user {entry.pw_name}. Give it the capabilities "
            f"SETUID, SETGID, CHOWN, DAC_OVERRIDE and KILL, or start it as another user, or set {AS_ROOT}"
        )
