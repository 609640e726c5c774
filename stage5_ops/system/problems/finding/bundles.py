"""Finds the jobs and schedules whose files the archive has lost."""

from collections.abc import Iterator

from common.text.phrases import phrase
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.history.bundles.reference_store import definitions_with
from stage5_ops.history.bundles.store import BundleIndex
from stage5_ops.system.problems.finding.survey import Survey, listed


def lost_files(survey: Survey) -> Iterator[Problem]:
    """Yield one problem for all of them. Caches of agents can hide the loss for a long time."""
    lost = survey.once("lost-bundles", BundleIndex(survey.store).lost_bundles)
    of_all = survey.once("without-files", lambda: definitions_with(survey.store, lost) if lost else ([], []))
    jobs, schedules = ([name for name in names if survey.project_of(name) == survey.project] for names in of_all)
    if jobs or schedules:
        text = "The archive has lost the files of these jobs or schedules: {}."
        summary = phrase("found.files", text, listed([*jobs, *schedules]))
        advice = phrase("found.files-do", "Check DTS_ARCHIVE_FILES, or send the files again with `dts apply`.")
        page = f"/jobs/{jobs[0]}" if jobs else f"/schedules/{schedules[0]}"
        yield Problem(ProblemKind.FILES_LOST, "", summary, advice, page=page, jobs=(*jobs,), schedules=(*schedules,))
