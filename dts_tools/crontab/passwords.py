"""Finds the passwords in the lines of a crontab, and replaces them by secrets."""

import re
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field

from common.features.schedules.schedule import Schedule
from common.text.passwords import is_password, passwords_in
from dts_tools.crontab.parsing import CrontabEntry

IN_URL = "URL_PASSWORD"
"""The variable that replaces a password in a URL in a command."""
_CLOSED = re.compile(r"""(?:\\.|'[^']*'|"(?:\\.|[^"\\])*"|[^'"])*""", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Password:
    """One value of a variable, and the secret that it would become."""

    variable: str
    secret: str
    lines: list[int] = field(default_factory=list)
    """The jobs that use it."""


class Passwords:
    """The passwords of one crontab. A variable with several values becomes several secrets."""

    def __init__(self, entries: Iterable[CrontabEntry], prefix: str, also: Collection[str] = ()) -> None:
        """`prefix` starts the names of the secrets. The variables in `also` count whatever their names are."""
        self.prefix, self._also = re.sub(r"[^a-z0-9]+", "-", prefix.lower()).strip("-")[:30] or "cron", also
        self._found: dict[tuple[str, str], Password] = {}
        for entry in entries:
            if entry.schedule:
                self._replaced(entry.schedule, lambda *found, line=entry.line: self._note(*found, line=line))

    @property
    def found(self) -> list[Password]:
        return list(self._found.values())

    def unsettled(self, settled: Collection[str], lines: Collection[int]) -> list[Password]:
        """Return the passwords of these lines whose variables are not in `settled`. They stop an import."""
        return [
            password
            for password in self.found
            if password.variable not in settled and any(line in lines for line in password.lines)
        ]

    def as_secrets(self, schedule: Schedule, variables: Collection[str]) -> Schedule:
        """Return the schedule of a line with secrets in place of the passwords in these variables."""
        return self._replaced(schedule, lambda name, value: self._secret(name, value) if name in variables else "")

    def _secret(self, variable: str, value: str) -> str:
        return self._found[variable, value].secret if (variable, value) in self._found else ""

    def _note(self, variable: str, value: str, *, line: int) -> str:
        if (variable, value) not in self._found:
            name = f"{self.prefix}-{variable.lower().replace('_', '-')[:60]}"
            earlier = sum(password.secret.partition(".")[0] == name for password in self._found.values())
            self._found[variable, value] = Password(variable, f"{name}.{earlier + 1}" if earlier else name)
        self._found[variable, value].lines.append(line)
        return ""

    def _replaced(self, schedule: Schedule, secret_for: Callable[[str, str], str]) -> Schedule:
        """`secret_for` takes a variable and its value, and returns the name of a secret, or '' to leave it."""
        fields = schedule.as_request()
        task = fields["task"]
        env, secrets = task.get("env", {}), dict(task.get("secrets", {}))
        taken = {*env, *secrets}
        for name, value in list(env.items()):
            if (name in self._also or is_password(name, value)) and (secret := secret_for(name, value)):
                secrets[name] = secret
                del env[name]
        # With another shell than sh, the script is the last argument.
        *shell, script = [task["content"]] if isinstance(task["content"], str) else task["content"]
        moved = 0
        for name, start, end in passwords_in(original := script):
            variable = _unused(name.upper().replace("-", "_") or IN_URL, taken)
            taken.add(variable)
            if secret := secret_for(variable, original[start:end]):
                secrets[variable], reference = secret, _reference(variable, original[:start])
                script = script[: start + moved] + reference + script[end + moved :]
                moved += len(reference) - (end - start)
        if secrets == task.get("secrets", {}):
            return schedule
        task |= {"content": [*shell, script] if shell else script, "env": env, "secrets": secrets}
        return Schedule.of(fields)


def _unused(name: str, taken: Collection[str]) -> str:
    return next(
        candidate for candidate in (name, *(f"{name}_{n}" for n in range(2, len(taken) + 3))) if candidate not in taken
    )


def _reference(variable: str, before: str) -> str:
    """Return the shell's words for a variable, to follow a script that may end inside quotes."""
    closed = _CLOSED.match(before)
    quote = before[closed.end() :][:1] if closed else ""
    return f"${{{variable}}}" if quote == '"' else f'{quote}"${variable}"{quote}'
