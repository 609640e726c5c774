"""The two requests of a server that joins. The first shows what it needs; only the second uses the token up."""

from pydantic import Field

from stage5_ops.base.agent_api.protocol import A, Call, Model, Q


class Application(Model):
    """What the new server sends with both requests."""

    token: str = Field(max_length=200, repr=False)
    claim: str = Field(min_length=32, max_length=200, repr=False)
    """A secret of the new server. Only with the same one can a used token be sent again."""
    private_address: str = Field("", max_length=60)


class Offer(Model):
    """What a server needs to know before it joins. It has no secret."""

    installation: str
    namespace: str
    url: str
    """The address of the server that answers; '' if it advertises none."""
    port: int
    names: list[str]
    members: list[str]
    """The private addresses of the cluster; empty with an external Redis."""
    open_ports: list[str]
    """Each IP:PORT of these members that the answering server can reach."""
    extras: list[str]
    paths: list[str]
    """The parts of the archive that are in a file system."""
    left_out: list[str]
    """The settings and options that name files, which don't travel."""


class Handover(Model):
    """All keys, as `SharedKeys.export` returns them, and the shared settings by their variables."""

    keys: str = Field(repr=False)
    settings: dict[str, str] = Field(repr=False)


class ServerCall(Call[Q, A]):
    """Its path is not among those of agents, which a proxy may open to more machines."""

    @property
    def path(self) -> str:
        return f"/server/v1/{self.name}"


OFFER = ServerCall("offer", Application, Offer)
JOIN = ServerCall("join", Application, Handover)
