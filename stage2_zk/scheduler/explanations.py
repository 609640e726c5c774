"""Explains why a task got its agent, or why it waits. An explanation is JSON, which is stored with the task.

A Phrase is an English text that also keeps a message id and its values, so that it can be translated. For example,
`phrase("agent.type", "runs no {}", "SHELL")` is the text "runs no SHELL". An explanation is returned as a Phrase
without an id, whose values are the messages in the JSON, so that the store can keep their ids too.

An agent that rejects a task has two reasons. The short one follows a count, as in "2 agents are full". The full one is
listed with the agent's name, as in "web1: full, 4/4".

In stage 5, the project that owns an agent can lend it to other projects. Their tasks run there as guests.
"""

import json
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Any

from pydantic_core import to_json

from common.contracts import Candidate
from common.domain.task import Task
from common.domain.task_limits import UNPLACEABLE
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.teams.advice import no_machine, open_offer
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.trust import NOT_TRUSTED
from common.features.upgrades.agents import fields_used, lacking_limit, lacks_only_http, lacks_only_uv
from common.features.upgrades.versions import SANDBOX
from common.store.reasons import translatable_load
from common.strategies.guard import StrategyFailed, placeholder_values
from common.strategies.pool import (
    awaited_machine,
    fits_if_accepted,
    requirements_of,
)
from common.text.phrases import Phrase, id_of, phrase, phrases_in, values_of
from stage2_zk.scheduler.live_agents import UNREADY

FULL = phrase("agents.full", "are full")
_SINGULAR = {"are": "is", "have": "has", "run": "runs", "refuse": "refuses", "don't": "doesn't"}
MAX_LISTED_AGENTS = 5
"""How many agents an explanation lists. Further agents are only counted."""


def explain_choice(
    strategy: str,
    reason_template: str,
    candidate: Candidate,
    fitting: Sequence[Candidate],
    *,
    missing_strategy: str = "",
) -> str:
    """Return JSON that says why the strategy chose this agent, and lists the load of the agents that fit the task.

    If the task asks for a strategy that does not exist, `missing_strategy` is the name of that strategy.
    """
    loads = {agent.agent: _format_load(agent) for agent in islice(fitting, MAX_LISTED_AGENTS)}
    chosen_load = loads.get(candidate.agent) or _format_load(candidate)
    reason = _fill_template(reason_template, candidate)
    if missing_strategy:
        reason = phrase("no-strategy", "there is no strategy {}; {}", missing_strategy, reason)
    explanation: dict[str, Any] = {
        "strategy": strategy,
        "because": reason,
        "candidates": {candidate.agent: chosen_load} | loads,
    }
    if len(fitting) > MAX_LISTED_AGENTS:
        explanation["others"] = len(fitting) - MAX_LISTED_AGENTS
    return _encode_explanation(explanation, reason)


def _fill_template(template: str, agent: Candidate) -> str:
    """Return a strategy's reason for choosing this agent, as a translatable text.

    For example, the template "load {held}/{slots}, the lowest" becomes "load 1/4, the lowest".
    """
    placeholders = placeholder_values(agent)
    english = template.format_map(placeholders)
    # A translation needs the values 1 and 4 apart from the text. A built-in template is a Phrase that lists which ones
    # to keep: ("held", "slots"). A plain string lists none and has no message id, so it stays in English.
    placeholder_names = values_of(template)
    used_values = [placeholders[name] for name in placeholder_names]
    return Phrase(english, id_of(template), *used_values)


def explain_failure(strategy: str, error: StrategyFailed) -> str:
    """Explain that the task waits because its strategy has raised an error."""
    english = "the strategy {} failed: {}. Correct it, and restart the schedulers"
    # A strategy's error can have any characters, including those that UTF-8 can't encode.
    error_text = str(error).encode(errors="replace").decode()
    failure = phrase("strategy-failed", english, strategy, error_text)
    reason = _prefix_as_unplaceable(failure)
    return _encode_explanation({"because": reason}, reason)


def explain_no_agent(
    task: Task, agents: Iterable[Candidate], *, placeable: bool = True, note: str = "", untested: int = 0
) -> str:
    """Return JSON that says why no agent can run the task now, with a reason for each of the first agents.

    `placeable` means that the task only waits for a free slot. If it is False, no agent meets the task's requirements.
    If the task must run on one named agent, `agents` may be a sample. `untested` counts the agents that are not in it.
    """
    agents = list(agents)
    agents_per_reason, full_reasons = _collect_rejections(task, agents)
    if untested:
        # The agents outside the sample all fail for one reason: the task names another agent.
        wrong_agent_reason = _missing_label_reason(AGENT_LABEL, task.spec.labels[AGENT_LABEL])
        agents_per_reason[wrong_agent_reason] += untested
    summary = _summarize_rejections(agents_per_reason, placeable=placeable)
    project_has_no_agent = not full_reasons
    if project_has_no_agent and task.project != DEFAULT_PROJECT:
        # There are no rejections to count, so say instead that the project has no machine.
        summary = no_machine(task.project)
    # Another project may have offered to lend an agent that could run the task.
    suggestion = _suggest_agent_to_borrow(task, agents)
    for remark in (note, suggestion):
        if remark:
            summary = phrase("noted", "{}; {}", summary, remark)
    explanation: dict[str, Any] = {"because": summary}
    if full_reasons:
        explanation["candidates"] = dict(islice(full_reasons.items(), MAX_LISTED_AGENTS))
    if agents_per_reason.total() > MAX_LISTED_AGENTS:
        explanation["others"] = agents_per_reason.total() - MAX_LISTED_AGENTS
    # The JSON is English. Its texts are also kept with their message ids, so that they can be translated later.
    translatable_texts = phrases_in(explanation)
    return _encode_explanation(explanation, *translatable_texts)


def _collect_rejections(task: Task, agents: Iterable[Candidate]) -> tuple[Counter[str], dict[str, str]]:
    """Return why the agents of the task's project reject it: a count per short reason, and each one's full reason."""
    agents_per_reason: Counter[str] = Counter()
    full_reasons = {}
    for agent in agents:
        if agent.ownership.serves(task.project):
            short_reason, full_reason = rejection_reason(task, agent)
            agents_per_reason[short_reason] += 1
            full_reasons[agent.agent] = full_reason
    return agents_per_reason, full_reasons


def _suggest_agent_to_borrow(task: Task, agents: Iterable[Candidate]) -> str:
    """Return the advice to borrow an agent that could run the task, or '' if there is no such agent.

    A project can offer to lend its agent to another project, which has to accept the offer before it can use the agent.
    """
    requirements = requirements_of(task)
    for agent in agents:
        if fits_if_accepted(agent, agent.ownership, requirements):
            # `open_offer` only formats the advice.
            return open_offer(agent.agent, task.project)
    return ""


def rejection_reason(task: Task, agent: Candidate) -> tuple[str, str]:
    """Return why this agent can't run the task: a short reason, by which agents are counted, and a full reason."""
    task_type = task.spec.type
    if agent.types and task_type not in agent.types:
        return phrase("agents.type", "run no {}", task_type), phrase("agent.type", "runs no {}", task_type)
    for name, value in task.spec.labels.items():
        if agent.labels.get(name) != value:
            short = _missing_label_reason(name, value)
            if name in agent.labels:
                return short, phrase("agent.other-label", "has {}={}", name, agent.labels[name])
            return short, phrase("agent.no-label", "has no label {}", name)
    # On an agent that another project owns, the task would run as a guest, for which stricter rules apply.
    if task.project != agent.ownership.owner:
        refusal = _why_no_guest(agent, task)
        if refusal:
            return refusal
    if agent.only_subtasks and not task.trust.is_subtask:
        return phrase("agents.stopping", "are stopping"), phrase("agent.stopping", "is stopping")
    return _why_unsupported(agent, task) or _why_no_capacity(agent, task.project)


def _why_unsupported(agent: Candidate, task: Task) -> tuple[str, str] | None:
    """Return the short and the full reason if the agent lacks a feature or user that the task needs."""
    # A feature is a task field that not all agents support, like `memory`, or a kind of task, like "untrusted".
    needed_features = fields_used(task.spec) | task.trust.kinds
    if missing_features := agent.lacks & needed_features:
        return _why_lacking(missing_features)
    user = task.spec.user
    if user and user not in agent.users:
        short = phrase("agents.user", "don't allow the user {}", user)
        return short, phrase("agent.user", "does not list {} in DTS_USERS", user)
    return None


def _missing_label_reason(label: str, value: str) -> str:
    return phrase("agents.label", "have no {}={}", label, value)


def _why_no_guest(lent: Candidate, task: Task) -> tuple[str, str] | None:
    """Return the short and the full reason if the task can't run on `lent`, an agent that another project owns.

    Returns None if it can. Such a task is a guest there, and stricter rules apply to it.
    """
    if task.spec.submits:  # the task may submit further tasks
        english = "is borrowed, and a task with `submits` needs a machine of its own project"
        short = phrase("agents.guest-submits", "are borrowed, and so run no task with `submits`")
        return short, phrase("agent.guest-submits", english)
    if not lent.takes_guests:
        english = (
            "accepts no guests; its owner must install bubblewrap and the newest dts, and not refuse untrusted tasks"
        )
        return phrase("agents.guests", "don't accept guests"), phrase("agent.guests", english)
    if task.spec.user:
        english = "is borrowed, and a guest can't choose its user; leave `user` out"
        return phrase("agents.guest-user", "don't let guests choose a user"), phrase("agent.guest-user", english)
    if task.trust.in_rollout:  # the task is a step of a workflow that runs on each of several agents
        short = phrase("agents.guest-rollout", "are borrowed, which rules out the steps of a rollout")
        return short, phrase("agent.guest-rollout", "is borrowed, and a rollout needs machines of its own project")
    if own_machine := awaited_machine(lent, requirements_of(task)):
        short = phrase(
            "agents.guest-own", "are borrowed, and the task waits for its project's own machine {}", own_machine
        )
        english = "is borrowed, and the project's own machine {} fits; only with `sandbox: true` may the task use both"
        return short, phrase("agent.guest-own", english, own_machine)
    return None


def _why_lacking(lacks: frozenset[str]) -> tuple[str, str]:
    """Return the short and the full reason for an agent that lacks these features, which the task needs.

    `lacks` has names like "untrusted", "memory" or "sandbox". Causes with a specific fix, such as installing uv, are
    checked first. In all other cases, the advice is to upgrade the agent.
    """
    if NOT_TRUSTED in lacks:
        english = (
            "refuses untrusted tasks; an admin can submit this one, or store its job or schedule and start it again. "
            "Or give the agent a sandbox, or `--untrusted run`: see `dts docs sandbox`"
        )
        return phrase("agents.untrusted", "refuse untrusted tasks"), phrase("agent.untrusted", english)
    if limit := lacking_limit(lacks):
        english = "can't enforce `{}`; leave that field out, or give the agent its own writable control group"
        return phrase("agents.cgroups", "can't enforce `{}`", limit), phrase("agent.cgroups", english, limit)
    if lacks_only_uv(lacks):
        english = "has no uv; install dts with the extra `uv` there, and restart it"
        return phrase("agents.uv", "have no uv"), phrase("agent.uv", english)
    if lacks == {SANDBOX}:
        english = "has no sandbox; install bubblewrap and the newest dts there, and restart it"
        return phrase("agents.sandbox", "have no sandbox"), phrase("agent.sandbox", english)
    if lacks_only_http(lacks):
        english = "too old for http, or has a custom executor for SHELL; upgrade it, or add another agent"
        return phrase("agents.http", "can't call URLs"), phrase("agent.http", english)
    names = " and ".join(sorted(lacks))
    return phrase("agents.old", "are too old for {}", names), phrase("agent.old", "too old for {}; upgrade it", names)


def _why_no_capacity(agent: Candidate, project: str) -> tuple[str, str]:
    """Return the short and the full reason for an agent that fits the task, but takes none of this project now."""
    # `shut` is why the agent gets no new tasks: "unready", "drained" or "quarantined". It is '' if it gets them.
    if agent.shut == UNREADY:
        return phrase("agents.unready", "are unready"), phrase("agent.unready", "unready: {}", agent.unready)
    if agent.shut:
        return Phrase(f"are {agent.shut}", f"agents.{agent.shut}"), Phrase(agent.shut, f"agent.{agent.shut}")
    has_free_slot = agent.held < agent.slots  # `held` counts the agent's tasks in flight
    if has_free_slot and project != agent.ownership.owner:
        return FULL, phrase("machine.last-slot", "keeps its last free slot for its owner")
    return FULL, phrase("agent.full", "full, {}", translatable_load(_format_load(agent)))


def _encode_explanation(explanation: Mapping[str, Any], *translatable_texts: str) -> str:
    """Return the explanation as a JSON string, with the Phrases in it attached.

    JSON keeps only the English text of a Phrase, like "runs no SHELL", and loses the message id that a translation
    needs. So the caller also passes those Phrases as `translatable_texts`. They become the values of the returned
    Phrase, and the store saves their ids next to the JSON.
    """
    try:
        encoded = to_json(explanation).decode()
    except ValueError:
        # Text that was read from Redis can have bytes that are not UTF-8. `to_json` is faster, but refuses them.
        encoded = json.dumps(explanation, ensure_ascii=False, separators=(",", ":"))
    # The JSON as a whole is never translated.
    no_message_id = ""
    return Phrase(encoded, no_message_id, *translatable_texts)


def _summarize_rejections(agents_per_reason: Counter[str], *, placeable: bool) -> str:
    """Return a translatable text like "no agent can take it now: 2 agents are full, 1 agent is drained".

    `placeable` means that the task only waits for a free slot.
    """
    if not agents_per_reason:
        return phrase("no-agent", "no agent is there")
    parts = [_describe_count(count, reason) for reason, count in agents_per_reason.most_common()]
    listed = _join_with_commas(parts)
    if placeable:
        return phrase("not-now", "no agent can take it now: {}", listed)
    return _prefix_as_unplaceable(listed)


def _join_with_commas(parts: Sequence[str]) -> str:
    """Join texts into a list that can be translated part by part."""
    return Phrase(", ".join(parts), "list", *parts)


def _prefix_as_unplaceable(reason: str) -> str:
    """Return the reason as a translatable text, after the prefix which says that no agent can run the task."""
    return Phrase(UNPLACEABLE + reason, "unplaceable", reason)


def _describe_count(count: int, reason: str) -> str:
    """Return a text like "2 agents are full" or "1 agent is full"."""
    if count == 1:
        verb, _, rest = reason.partition(" ")
        english = f"1 agent {_SINGULAR.get(verb, verb)} {rest}"
    else:
        english = f"{count} agents {reason}"
    return Phrase(english, "agents.count", count, reason)


def _format_load(agent: Candidate) -> str:
    """Return the agent's load as a text, like "3/4" for 3 tasks in flight on 4 slots.

    "3/4+2 busy 50%" adds a prefetch limit (`window`) of 2, and the load of the agent's machine.
    """
    load = f"{agent.held}/{agent.slots}"
    if agent.window:
        load += f"+{agent.window}"
    if agent.busy:
        load += f" busy {agent.busy:.0%}"
    return load
