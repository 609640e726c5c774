"""Messages that the API and the command share. Internal."""


def still_connected(agent: str) -> str:
    """Return why this agent can't be declared lost."""
    return (
        f"agent {agent!r} has a lease, so its machine is on; nothing was released. To end one of its tasks, cancel it. "
        "If tasks wait for an earlier boot that has certainly ended, stop the agent, and try again when it is gone"
    )
