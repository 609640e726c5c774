"""Probes for the logs of members."""

from dts_tools.demo.engine.probe import Probe, at_least_one
from dts_tools.demo.engine.snapshot import SystemSnapshot


def agent_logged(agent: str, text: str) -> Probe:
    """The agent has logged a line with this text."""
    return Probe(
        lambda picture: any(text in line for line in picture.said.get(agent, ())),
        True,
        lambda names: f"grep '{text}' {names.home}/cluster.run/{agent}.log",
        local=True,
        nearby=True,
    )


def role_logged(role: str, text: str) -> Probe:
    """A member with this role has logged a line with this text."""

    def see(picture: SystemSnapshot) -> bool:
        logs = [picture.said.get(member.name, ()) for member in picture.members if member.role == role]
        return any(text in line for lines in logs for line in lines)

    return Probe(
        see, True, lambda names: f"grep '{text}' {names.home}/cluster.run/{role}-*.log", local=True, nearby=True
    )


def traced(task: str, *roles: str) -> Probe:
    """For each of these roles, the log of a member mentions the task."""

    def see(picture: SystemSnapshot) -> list[str]:
        wanted = picture.names.id(task)
        named = {
            member.role
            for member in picture.members
            if any(wanted in line for line in picture.said.get(member.name, ()))
        }
        return sorted(named.intersection(roles))

    return Probe(see, sorted(at_least_one(roles)), lambda names: f"dts trace {names.id(task)}", local=True, nearby=True)
