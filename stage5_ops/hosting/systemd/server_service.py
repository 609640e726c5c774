"""ServerService: the units of a server, and what the installation reads from its data directory. Internal."""

from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from common.domain.errors import DtsError
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.transports.redis.client import connect
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.hosting.server.joining.applicant import Applicant
from stage5_ops.hosting.server.joining.record import JoinRecord
from stage5_ops.hosting.server.local_agent.retirement import KEPT_AGENT, consequences
from stage5_ops.hosting.systemd.account import acting_as
from stage5_ops.hosting.systemd.installation import dts_program
from stage5_ops.hosting.systemd.scope import Scope
from stage5_ops.hosting.systemd.server_options import ServerOptions
from stage5_ops.hosting.systemd.units import LOCAL_AGENT, Unit


@dataclass(frozen=True, slots=True)
class ServerService:
    """All paths are absolute."""

    scope: Scope
    directory: DataDirectory
    env_file: Path

    def completed(self, given: ServerOptions, *, joins: bool) -> ServerOptions:
        """Add the options that one of several servers keeps, because the others and the agents rely on them."""
        earlier = ServerOptions.installed(self.scope.unit_file("server"), given.data)
        recorded = self._recorded()
        if joins and not recorded:
            # A unit that has outlived its data counts only if it was a member's.
            return given.keeping(earlier if earlier and earlier.private_address else replace(given, no_agent=True))
        if earlier and (recorded or earlier.private_address or given.private_address):
            return given.keeping(earlier)
        return given.keeping(recorded) if recorded else given

    def units(self, options: ServerOptions) -> list[Unit]:
        """Return the unit of the server, and that of its agent if it has one."""
        scope, data = self.scope, self.directory.path
        units = [Unit(scope, "server", (dts_program(), "server", *options.words()), data, self.env_file)]
        if options.separate_agent:
            home = scope.state / f"dts-{LOCAL_AGENT}" if scope.account else data / "agent"
            runs = (dts_program(), "server", "agent", "--data", str(data))
            units.append(Unit(scope, LOCAL_AGENT, runs, home, self.env_file, joined=True))
        return units

    def applicant(self, options: ServerOptions) -> Applicant:
        """Return what joins other servers for this service."""
        given = options.private_address or "", options.listen or "", options.names
        return Applicant(self.directory, self.env_file, *given, partial(acting_as, self.scope.account))

    def agent_notes(self, options: ServerOptions) -> list[str]:
        """Return what the choice of --no-agent means. A server that is not running logs that at its start instead."""
        if not options.no_agent:
            return [KEPT_AGENT] if options.private_address else []
        with suppress(DtsError, OSError), acting_as(self.scope.account):
            if self.directory.has_server():
                with self.directory.store() as settings, connect(settings.redis_url) as redis:
                    notes = consequences(self.directory.path, TaskStore(redis, Keys(settings.namespace)))
                back = "To get the agent back, repeat this command with --separate-agent in place of --no-agent."
                return [*notes, back] if notes else []
        return []

    def _recorded(self) -> ServerOptions | None:
        """Return the options that the directory remembers, if its server has joined or is a cluster's member."""
        # KeyError: the account does not exist yet.
        with suppress(DtsError, OSError, KeyError), acting_as(self.scope.account):
            state, record = self.directory.state(), JoinRecord.read(self.directory) or JoinRecord()
            if state.private_address or record.token_id:
                listen, private = state.listen or record.listen, state.private_address
                return ServerOptions(
                    self.directory.path, listen, private_address=private, names=record.names, no_agent=True
                )
        return None
