"""Shows the codes that programs compare, like ALREADY_DONE or agent-lost:db1, in the user's words.

tests/stage5/console/test_codes.py fails while a code has no words in a language. A code of a newer server has none,
and is shown as it is.
"""

from stage5_ops.base.problems import split_id
from stage5_ops.console.catalogue import Catalogue

_OWN_NAMES = {
    "secret:dts.chat": "chat.title",
    "DTS_NOTIFY_URL": "chat.title",
    "server:store": "subject.store",
    "server:archive": "subject.archive",
    "server:files": "subject.files",
}
"""The texts for the subjects of problems and the receivers that dts itself has named."""


def error_title(code: str, words: Catalogue) -> str:
    """Return the title for the code of an error of the API."""
    return words.get(f"problem.{code}", code)


def problem_name(problem_id: str, words: Catalogue) -> str:
    """Return "Agent lost: db1" for agent-lost:db1, and "Agent lost" for the kind alone."""
    project, local_id = split_id(problem_id)
    kind, _, subject = local_id.partition(":")
    name = words.get(f"problem-kind.{kind}", kind)
    if subject:
        name = words("subject.of-problem", kind=name, subject=subject_name(subject, words))
    return words("subject.in-project", name=name, project=project) if project else name


def subject_name(subject: str, words: Catalogue) -> str:
    """Return the name of a problem's subject, or of a receiver. Names that users have chosen stay."""
    if subject in _OWN_NAMES:
        return words(_OWN_NAMES[subject])
    if subject.startswith("secret:"):
        return words("subject.secret", name=subject.removeprefix("secret:"))
    return subject
