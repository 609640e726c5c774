"""Opens the browser view of one demo."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from dts_tools.demo.engine.repair import manual_faults_of
from dts_tools.demo.engine.scenario import Scenario
from dts_tools.demo.engine.snapshot import SystemSnapshot
from dts_tools.demo.engine.texts import LANGUAGES, load
from dts_tools.demo.engine.worlds import World
from dts_tools.demo.projector.extra_tasks import sending_extra_tasks
from dts_tools.demo.projector.server import serving
from dts_tools.demo.projector.view import ProjectorView
from dts_tools.lab.errors import NoSuchMember
from dts_tools.lab.stages import USUAL, StageSpec


@contextmanager
def open_projector(
    spec: StageSpec,
    scenario: Scenario,
    language: str,
    world: World,
    observe: Callable[[], SystemSnapshot],
    press: Callable[[str], None],
) -> Iterator[tuple[ProjectorView, str]]:
    """Show a demo during the block. Yields the view, which is a listener, and the address of its page.

    `press` gets the keys that are pressed in the page.
    """
    view = ProjectorView(scenario, cables_of(spec), observe, world.members)
    about = describe_demo(spec, scenario, language, world)
    manual = manual_faults_of(world)

    def fault(kind: str, name: str) -> None:
        states = {member.name: member.state for member in world.members()}
        if name not in states:
            raise NoSuchMember(f"there is no {name!r} here; members: {', '.join(states)}")
        with manual.recording(name, states[name]):
            world.fault(kind, name)

    try:
        with serving(view, about, press, fault) as address, view.watching(), sending_extra_tasks(world, manual, view):
            yield view, address
    finally:
        # A process that starts after the system was removed would be left behind.
        manual.wait()


def cables_of(spec: StageSpec) -> dict[str, str]:
    """Return the cable by which each member is connected; '' without one."""
    return {member.name: member.through for member in spec.members(USUAL)}


def describe_demo(spec: StageSpec, scenario: Scenario, language: str, world: World) -> dict[str, object]:
    """Return the JSON document with the steps and texts that the page needs."""
    playable = scenario.playable({member.role for member in world.members()})
    return {
        "stage": spec.number,
        "steps": [beat.id for beat in scenario],
        "skipped": [beat.id for beat in scenario if beat not in playable],
        "language": language,
        # The page names it for a second terminal, which can't reach a system without servers.
        "home": str(world.home) if world.home and world.redis_url else "",
        "holds": list(scenario.ledger.holds),
        "lacks": dict(scenario.ledger.lacks),
        "texts": {
            name: dict(load(scenario.texts, name).items()) | dict(load("dts_tools.demo.projector", name).items())
            for name in LANGUAGES
        },
    }
