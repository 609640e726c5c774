"""Lets the scheduler give a task only to agents that may have its secrets."""

from collections.abc import Sequence
from dataclasses import replace

from common.domain.task import Task
from common.store.tasks import TaskStore
from common.text.phrases import Phrase, phrase
from stage5_ops.access.secrets.store import SecretStore


class SecretLabels:
    """Adds the labels of its secrets to those of a task. Raises Unavailable.

    It only saves failures: the start gate decides. So a task whose secret is missing, or needs other values than its
    own labels have, is placed as usual, and fails there by name.
    """

    def __init__(self, store: TaskStore) -> None:
        self._secrets = SecretStore(store)

    def __call__(self, tasks: Sequence[Task]) -> dict[str, tuple[Task, str]]:
        """Return by their ids the tasks that need more labels, each with the reason."""
        using = [(task, names) for task in tasks if (names := _names(task))]
        found, owners = self._secrets.read_with_owners(name for _, names in using for name in names)
        narrowed: dict[str, tuple[Task, str]] = {}
        for task, names in using:
            labels, reasons = dict(task.spec.labels), []
            for name in names:
                if name in found and owners[name] == task.project and (wanted := found[name].record.labels):
                    labels = wanted | labels
                    listed = ", ".join(f"{label}={value}" for label, value in wanted.items())
                    reasons.append(phrase("secret.only-for", "the secret {} is only for agents with {}", name, listed))
            if reasons:
                spec = task.spec.model_copy(update={"labels": dict(sorted(labels.items()))})
                narrowed[task.task_id] = replace(task, spec=spec), Phrase(", ".join(reasons), "list", *reasons)
        return narrowed


def _names(task: Task) -> list[str]:
    spec = task.spec
    if not (spec.secrets or spec.secret_files):
        return []
    try:
        return list(map(str, spec.secret_names))
    except AttributeError, TypeError:
        # Another program has changed its hash. That must not stop the other tasks.
        return []
