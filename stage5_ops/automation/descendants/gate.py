"""TokenGate: the part of the start gate that gives an attempt with `submits` its token."""

from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property

from common.domain.errors import CorruptTask
from common.domain.tracing import caller
from common.features.stage5.secret_values import ATTEMPT_TOKEN, SecretValues
from common.features.stage5.trust import Trust
from common.store.codec import decode_task
from stage5_ops.access.secrets.gate import SecretGate
from stage5_ops.access.secrets.store import SecretError
from stage5_ops.automation.descendants.token_store import AttemptTokens
from stage5_ops.automation.jobs.chosen_hosts import ChosenHosts
from stage5_ops.base.store.tasks import StoredTask


class TokenGate(SecretGate):
    """The token travels with the secrets. Under an approval, tasks with `submits` and their descendants fail here."""

    @cached_property
    def _tokens(self) -> AttemptTokens:
        return AttemptTokens(self._store)

    def _values(self, fields: dict[str, str], agent: str, labels: Mapping[str, str]) -> SecretValues | None:
        task = StoredTask(fields)
        if (task.submits or task.origin_json) and (why := self._tokens.why_needs_approval(task)):
            raise SecretError(why)
        if "http" in fields:
            self._check_destination(fields)
        values = super()._values(fields, agent, labels)
        if not task.submits:
            return values
        if Trust.of(fields).guest:
            raise SecretError(f"{agent} is borrowed, and its owner could use the token of `submits`; retry the task")
        if caller.get().exposed:
            raise SecretError(
                f"the token of `submits` can't be sent to {agent}, because a connection on the way has no TLS. "
                "Turn TLS on, or set DTS_PRIVATE_NETWORKS; `dts docs secrets` says where"
            )
        return SecretValues({**(values or {}), ATTEMPT_TOKEN: self._tokens.create(task.task_id, task.attempt)})

    def _check_destination(self, fields: dict[str, str]) -> None:
        """Raise SecretError if the call would send a secret or a password to a host that its starter has chosen."""
        # Whoever reads the grant fails a task that can't be read.
        with suppress(CorruptTask):
            task = decode_task(fields)
            if why := ChosenHosts(self._store).why_refused(task.spec, task.job):
                raise SecretError(why)
