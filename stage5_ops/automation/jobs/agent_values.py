"""The agents that a parameter of the type `agent` allows."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace

from common.domain.errors import InvalidJob
from common.features.admission.work import Way, Work
from common.features.stage5.jobs.job_run import JobRun, MayBeRun
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import read_project_of
from common.features.workflows.expansion import Agent
from common.features.workflows.left_out import EXPECTED_FOR, agent_of
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.automation.jobs.documents import AllowedAgent
from stage5_ops.automation.jobs.parameters import an_agent, shown
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import Parameters, agent_labels, message_of


def allowed_agents(store: TaskStore, job_id: str, parameters: Parameters) -> dict[str, list[AllowedAgent]]:
    """Return the agents that people can choose, for each parameter that takes agents."""
    wanted = agent_labels(parameters)
    agents = sorted(_known_agents(store, read_project_of(store.redis, store.keys, job_id)).items()) if wanted else []
    return {
        name: [{"agent": agent_id, "available": not agent.shut} for agent_id, agent in agents if _has(agent, labels)]
        for name, labels in wanted.items()
    }


def agent_problems(store: TaskStore, run: JobRun | None, project: str, *, retry: bool = False) -> dict[str, str]:
    """Return why parameters don't take the agents that a run names.

    The message is the same for an unknown agent and one with other labels, because runners get it too.
    An agent that has been removed does not prevent a retry, since nothing can run there.
    """
    if not (run and run.agent_labels):
        return {}
    agents, problems = _known_agents(store, project or DEFAULT_PROJECT), dict[str, str]()
    for name, labels in run.agent_labels.items():
        value = run.params.get(name)
        for chosen in value if isinstance(value, list) else [value] if isinstance(value, str) else []:
            if not (_has(agents[chosen], labels) if chosen in agents else retry):
                problems.setdefault(name, phrase("param.wrong", "takes {}, not {}", an_agent(labels), shown(chosen)))
    return problems


def check_agents(store: TaskStore, work: Work) -> None:
    """Raise the work's refusal if one of its runs names an agent that its parameter does not allow."""
    retry = work.way in (Way.RETRY, Way.RETRY_MANY)
    runs = [part.job_run for part in (*work.around, *work.tasks) if isinstance(part, MayBeRun) and part.job_run]
    checked = None
    for run in _with_stored_labels(store, runs) if retry else runs:
        if run != checked and (problems := agent_problems(store, run, work.project, retry=retry)):
            raise work.refusal(phrase("trouble.job", "job {}: {}", repr(run.job_id), message_of(problems)))
        checked = run


def _with_stored_labels(store: TaskStore, runs: list[JobRun]) -> Iterable[JobRun]:
    """Return stored runs with the labels that their jobs demand now."""
    labels = {}
    for job_id in {run.job_id for run in runs if run.params}:
        with suppress(InvalidJob):
            if stored := JobStore(store).get(job_id):
                labels[job_id] = agent_labels(stored.job.params)
    return (replace(run, agent_labels=labels[run.job_id]) for run in runs if labels.get(run.job_id))


def _has(agent: Agent, labels: Mapping[str, str]) -> bool:
    return labels.items() <= agent.labels.items()


def _known_agents(store: TaskStore, project: str) -> dict[str, Agent]:
    """Return a project's own agents that are connected or expected back. A joined one has its admin's labels."""
    since, cordoned = store.now() - EXPECTED_FOR, store.cordoned_agents()
    recent = {name: last for name, last in store.seen_agents().items() if to_seconds_or_zero(last.get("at")) > since}
    agents = {name: agent_of(name, last, "gone") for name, last in recent.items()}
    leases = store.leases(store.agents())
    agents |= {name: agent_of(name, lease, cordoned.get(name, "")) for name, lease in leases.items() if lease}
    for identity in Identities(store.redis, store.keys).all():
        agent = agents.pop(identity.agent, Agent(identity.agent, shut="gone"))
        if not identity.revoked:
            agents[identity.agent] = replace(agent, labels=identity.labels)
    machines = store.ownerships()
    return {name: agent for name, agent in agents.items() if machines[name].owner == project}
