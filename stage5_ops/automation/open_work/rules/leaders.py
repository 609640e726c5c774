"""Decides whether each piece of a follower waits for pieces of its leaders, and how their periods relate."""

from collections.abc import Sequence

from common.features.stage5.jobs.periods import PERIOD_TYPES
from common.text.phrases import phrase
from stage5_ops.automation.open_work.rules.periods import shifts_in
from stage5_ops.automation.open_work.rules.rule import Inputs, Rule


def inputs_of(rule: Rule, leaders: Sequence[Rule]) -> Inputs | None:
    """Return the inputs of a job with these leaders; None if it has none, or starts after each run of its leader."""
    if not (rule.leader and leaders) or why_no_inputs(rule, leaders):
        return None
    values = rule.defaults | rule.leader.params
    own = [shift for name in rule.days for shift in shifts_in(values[name])]
    own = own if rule.days else [step.shift for step in rule.step_days]
    first = leaders[0]
    shift = first.shift if first.period_type == rule.period_type else None
    # Several leaders may each be another number of days behind, so only the same period means the same to all.
    if shift is None or (leaders[1:] and own):
        shift = min(own, default=0)
    takes_period = any(not shifts_in(values[name]) for name in rule.days)
    return Inputs(
        jobs=tuple(leader.job_id for leader in leaders),
        shift=shift,
        offset=min([*own, *([shift] if takes_period else [])]) - shift,
        zone=first.timezone or first.zone_for({}),
    )


def why_no_inputs(rule: Rule, leaders: Sequence[Rule]) -> str:
    """Return why the pieces of a follower can't wait for those of its leaders, or ''."""
    if not (rule.is_dated and (rule.days or rule.step_days)):
        english = (
            "{} has no period, so nothing says which of their runs belong together. "
            "Give it a parameter like `day: {{type: date}}`, and no `repair: last`"
        )
        return phrase("inputs.no-period", english, rule.job_id)
    if rule.leader and rule.leader.when != "success":
        return phrase("inputs.when", "only `when: success` passes a period on")
    return next(filter(None, (_why_no_input(rule, leader) for leader in leaders)), "")


def _why_no_input(rule: Rule, leader: Rule) -> str:
    if not leader.has_periods:
        english = (
            "the runs of {} have no period to pass on. "
            "Give it a parameter like `day: {{type: date, default: yesterday}}`, and no `repair: last`"
        )
        return phrase("inputs.leader-period", english, leader.job_id)
    if PERIOD_TYPES.index(leader.period_type) > PERIOD_TYPES.index(rule.period_type):
        english = "the period of {0} is `{1}`, which is longer than `{2}`. Give this job the type `{1}` too"
        return phrase("inputs.longer", english, leader.job_id, leader.period_type, rule.period_type)
    for name, value in rule.leader.params.items() if rule.leader else ():
        if isinstance(value, dict) and not _is_in_record(rule, leader, name, value):
            english = "its work depends on {}, which only a run of {} has. Pass on only parameters, with `from`"
            return phrase("inputs.value", english, name, leader.job_id)
    return ""


def _is_in_record(rule: Rule, leader: Rule, name: str, reference: dict[str, object]) -> bool:
    """Return whether the leader's record is enough to tell which piece a run with this reference does."""
    is_parameter = list(reference) == ["from"]
    if name in rule.days:
        return is_parameter and leader.days == (reference["from"],)
    return is_parameter or name not in rule.keys
