"""An external Redis whose settings have become unsafe while dts runs, by a change, a restart or a failover."""

from collections.abc import Iterator

from common.domain.errors import UnsafeServer
from common.redis_client.connect import check_server_safety
from common.text.phrases import phrase
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.survey import Survey


def unsafe_store(survey: Survey) -> Iterator[Problem]:
    """Yield a problem if this process would now refuse to start on its Redis."""
    settings = survey.settings
    if not settings.durability:
        # `dts server` has configured this store itself.
        return
    try:
        check_server_safety(survey.store.redis, settings.durability, settings.namespace)
    except UnsafeServer as error:
        summary = phrase("found.unsafe", "Redis now has settings with which it can lose accepted tasks.")
        advice = phrase("found.unsafe-do", "Correct them, or dts will refuse its next start: {}.", str(error))
        yield Problem(ProblemKind.STORE_UNSAFE, "", summary, advice, page="/system")
