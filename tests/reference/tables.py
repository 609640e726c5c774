"""The generators of the blocks in docs/. Each returns Markdown, and has the name of its block."""

import re
from collections.abc import Callable

from common.features.admission.variables import VARIABLES
from common.process.plugins import plugin_modules
from common.store import keys as store_keys
from dts_tools.doctor.history.invariants import INVARIANTS, RecordKind
from dts_tools.doctor.rules import RULES
from stage4_api.api.app import ROUTES
from tests.reference.blocks import table
from tests.reference.commands import commands, options
from tests.reference.limits import limits
from tests.reference.settings import settings
from tests.reference.stages import design, excerpts
from tests.stage5.metric_catalogue import all_metrics
from tests.support.doc_pages import ROOT

RECORDS = {
    RecordKind.STORE: "",
    RecordKind.JOURNAL: "the journal",
    RecordKind.CLIENT_LOG: "the client log",
    RecordKind.REST: "an idle system",
}


def keys() -> str:
    rows = re.findall(r"^    (\S+) +(\w+) +(.+)$", store_keys.__doc__ or "", flags=re.MULTILINE)
    rows += [(name, *about) for module in plugin_modules("keys") for name, about in module.KEYS.items()]
    return table(("key", "type", "what it holds"), ((f"`{key}`", kind, about) for key, kind, about in rows))


def routes() -> str:
    rows = [
        (
            f"`{route.method} {route.path}`",
            route.role.name.lower() if route.role is not None else "–",
            re.split(r"(?<=\.) ", route.text)[0],
        )
        for route in sorted(ROUTES, key=lambda route: (route.path, route.method))
    ]
    return table(("request", "role", "does"), rows)


def metrics() -> str:
    rows = [
        (f"`{metric.name}`", metric.kind, ", ".join(metric.labels), ", ".join(metric.roles), metric.about)
        for metric in all_metrics()
        if metric.name.startswith("dts_")
    ]
    return table(("metric", "type", "labels", "exported by", "meaning"), rows)


def rules() -> str:
    rows = [(rule.name, rule.holds, rule.verdict, rule.repair or "–") for rule in RULES]
    return table(("check", "rule", "if broken", "`--repair`"), rows)


def invariants() -> str:
    rows = [(rule.name, rule.holds, RECORDS[rule.needs], RECORDS[rule.more]) for rule in INVARIANTS]
    return table(("", "what holds", "the check needs", "it is stricter with"), rows)


def variables() -> str:
    rows = [(f"`{name}`", variable.when.value, variable.value) for name, variable in VARIABLES.items()]
    return table(("variable", "is set", "value"), rows)


def decisions() -> str:
    rows = [
        (f"[{path.name[:4]}]({path.name})", path.read_text(encoding="utf-8").partition("\n")[0].partition(". ")[2])
        for path in sorted(ROOT.glob("docs/adr/[0-9]*.md"))
    ]
    return table(("", "decision"), rows)


GENERATORS: dict[str, Callable[..., str]] = {
    generator.__name__: generator
    for generator in (
        commands,
        decisions,
        design,
        excerpts,
        invariants,
        keys,
        limits,
        metrics,
        options,
        routes,
        rules,
        settings,
        variables,
    )
}
