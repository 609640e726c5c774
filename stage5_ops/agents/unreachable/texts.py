"""Messages that the API and the command share."""


def still_connected(agent: str) -> str:
    """Return why this agent can't be declared lost."""
    return (
        f"agent {agent!r} has a lease, so its machine is on; nothing was released. To end one of its tasks, cancel it. "
        "It can be declared lost only for the tasks of an earlier boot, which `dts status` reports"
    )
