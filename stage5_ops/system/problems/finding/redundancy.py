"""Servers of dts, Redis replicas and Sentinels that are away while the system still works. Internal.

They are one problem, so that the loss of a machine with all three is one message.
"""

import shlex
from collections.abc import Iterator, Sequence
from functools import partial, reduce

from common.clock import Clock
from common.domain.phrases import phrase
from common.process.settings import Settings
from common.transports.redis.sentinel import parse_sentinel_url
from common.transports.redis.url import uses_sentinels
from stage4_api.manager.poller import Poller
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.sentinel_store import RedisLosses, read_losses
from stage5_ops.system.problems.finding.survey import Survey, listed, sentences
from stage5_ops.system.problems.servers_store import ExpectedServer, ExpectedServers

EVERY, WAIT = 3.0, 0.3
"""The fewest seconds between two rounds of requests to the Sentinels, and how long a scan waits for one."""
SentinelPoller = Poller[RedisLosses]


def sentinel_poller(settings: Settings, clock: Clock) -> SentinelPoller | None:
    """Return the service that asks the Sentinels, so that a dead one can't block a scan. None without Sentinels."""
    if not uses_sentinels(settings.redis_url):
        return None
    return Poller("sentinels", partial(read_losses, parse_sentinel_url(settings.redis_url)), clock, EVERY, WAIT)


def lost(survey: Survey, sentinels: SentinelPoller | None) -> Iterator[Problem]:
    """Yield one problem for all that is away. Run it after the checks that read the problems of agents."""
    servers, redis = _missing_servers(survey), sentinels.latest(EVERY)[0] if sentinels else None
    for server in servers:
        _drop_idle_agent(survey, server.agent)
    if facts := list(_facts(servers, redis)):
        summary = sentences(phrase("found.redundancy", "The system has lost redundancy."), reduce(sentences, facts))
        yield Problem(Kind.REDUNDANCY_LOST, "", summary, reduce(sentences, _advice(servers, redis)), page="/system")
    elif survey.cluster["managers"] is None or (sentinels and not redis):
        # A missing answer is not a repair.
        yield from survey.earlier(Kind.REDUNDANCY_LOST)


def _missing_servers(survey: Survey) -> list[ExpectedServer]:
    expected, managers = ExpectedServers(survey.store).all(), survey.cluster["managers"]
    if len(expected) <= 1 or managers is None:
        return []
    running = {manager["name"] for manager in managers}
    return [server for server in expected if server.name not in running]


def _drop_idle_agent(survey: Survey, name: str) -> None:
    """The agent of a missing server needs a message of its own only if it holds up work."""
    agent = survey.found.get(f"{Kind.AGENT_LOST}:{name}")
    if agent and not (agent.runs or agent.schedules or agent.jobs or survey.reported(Kind.AGENT_LOST, name)):
        del survey.found[agent.id]


def _facts(servers: Sequence[ExpectedServer], redis: RedisLosses | None) -> Iterator[str]:
    if servers:
        names = listed([server.name for server in servers])
        yield phrase("found.servers-away", "Servers of dts that are away: {}.", names)
    if not redis:
        return
    if redis.replicas:
        text = "Redis servers that are away or don't replicate: {}."
        yield phrase("found.replicas-away", text, listed(redis.replicas))
    if redis.sentinels:
        yield phrase("found.sentinels-away", "Sentinels that are away: {}.", listed(redis.sentinels))
    if (redis.replicas or redis.sentinels) and not redis.can_fail_over:
        yield phrase("found.no-failover", "If the Redis master fails now, everything stops.")


def _advice(servers: Sequence[ExpectedServer], redis: RedisLosses | None) -> Iterator[str]:
    yield phrase("found.redundancy-do", "Check their machines and the network, and start them again.")
    if servers:
        text = "If {} is gone for good, run `dts server forget {}` on another server."
        yield phrase("found.servers-away-do", text, servers[0].name, shlex.quote(servers[0].name))
    if redis and (redis.replicas or redis.sentinels):
        text = (
            "If a Redis server or Sentinel is gone for good, send `SENTINEL RESET {}` to each remaining Sentinel, "
            "30 seconds apart."
        )
        yield phrase("found.replicas-away-do", text, redis.service)
    if redis and redis.sentinels:
        yield phrase("found.sentinels-away-do", "Also remove such a Sentinel from DTS_REDIS_URL, and restart dts.")
