"""Lets a new cluster continue with the data of an earlier one, also after a crash."""

from dts_tools.lab.cluster import launch
from dts_tools.lab.cluster.teardown import TeardownResult, end_processes
from dts_tools.lab.errors import AlreadyUp, NotUp, UnusableHome
from dts_tools.lab.home import Home, LocalClusterState
from dts_tools.lab.stages import load_stages


def take_over(home: Home, new: LocalClusterState) -> TeardownResult:
    """End the processes that an earlier cluster left, and keep its data. Call it under the home's lock.

    `new` gets the ports and secrets of the earlier cluster, so that its clients can continue. Raises AlreadyUp if that
    cluster still runs, and StopTimeout.
    """
    try:
        old = home.read()
    except NotUp, UnusableHome:
        # The state is missing or damaged, for example after a power failure. The mark still finds the processes.
        return end_processes(home, keep_data=True)
    _refuse_if_running(home, old, new)
    ports = {member.name: member.ports for member in old.members}
    for member in new.members:
        member.ports = ports.get(member.name, [])
    new.environment = {name: old.environment[name] for name in old.secrets if name in new.secrets} | new.environment
    return end_processes(home, keep_data=True)


def forget_epoch(state: LocalClusterState) -> None:
    """Let Redis accept the next leader, whatever its epoch. Call it before the schedulers start. Raises Unavailable.

    With another profile or ZooKeeper ensemble, epochs may be smaller than the stored one, and no task would start.
    """
    if {"redis", "scheduler"} <= {member.role for member in state.members}:
        from common.redis_client.connect import connect, redis_errors
        from common.store.keys import Keys

        settings = launch.settings(state)
        with connect(settings.redis_url) as redis, redis_errors():
            redis.delete(Keys(settings.namespace).epoch)


def prepare_storage(home: Home, state: LocalClusterState) -> None:
    """Prepare the archive and key file of this cluster, or of an earlier one here. Call it before the roles start."""
    if "DTS_SECRET_KEYS" in state.borrowed or (home.data / "archive").exists():
        for stage in load_stages().values():
            if stage.storage:
                stage.storage().prepare(home.data, state.borrowed, launch.settings(state))


def _refuse_if_running(home: Home, old: LocalClusterState, new: LocalClusterState) -> None:
    states = {member.name: member.state for member in old.members}
    dead = [name for name, state in states.items() if state == "dead"]
    owner = home.owner()
    if not (owner and owner.alive()):
        if not {"running", "frozen"} & set(states.values()):
            return
        # Processes that survived are replaced only by a cluster of the same kind: another one may be a typing error.
        if dead and (old.stage, old.profile) == (new.stage, new.profile):
            return
    restart = f"`dts fault start {' '.join(dead)}` restarts its dead processes, " if dead else ""
    raise AlreadyUp(
        f"a cluster already runs in {home.path} (stage {old.stage}, profile {old.profile}): `dts ps` shows it, "
        f"{restart}`dts down --keep-data` stops it. To run another one beside it, set DTS_HOME to another directory"
    )
