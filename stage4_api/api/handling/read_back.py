"""Lets a service return the document of a task that it stores, which saves the handler a call."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from common.features.queries.answers import TaskDocument

wanted_documents = ContextVar[dict[str, TaskDocument] | None]("wanted_documents", default=None)
"""If it is set, `submit_all` may add documents to it, by task id. Only the service of stage 5 does."""


@contextmanager
def collect_submitted_documents(*, enabled: bool) -> Iterator[dict[str, TaskDocument]]:
    """Yield a dict to which `submit_all` may add the documents of the tasks that it stores in this block, by id.

    That saves the caller a read. The dict stays empty unless `enabled`.
    """
    documents: dict[str, TaskDocument] = {}
    token = wanted_documents.set(documents if enabled else None)
    try:
        yield documents
    finally:
        wanted_documents.reset(token)
