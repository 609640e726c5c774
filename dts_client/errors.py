"""The errors that clients can get. common/domain/errors.py lists those of dts itself, too.

DtsError
├── Rejected              the request had no effect; repeating it unchanged won't help
│   ├── InvalidTask       the submitted task has missing or invalid fields
│   ├── NotAllowed        the caller is unknown or lacks the permission
│   │   └── SessionEnded  the caller's login has expired, or was ended
│   ├── BadSetting        a setting is invalid
│   └── Refused           the API refused the request for another reason (dts_client.http)
├── TaskFailed            the task has ended without success
├── CorruptTask           the stored data of a task is invalid; another program changed it
└── Unavailable           a server can't be reached; the request had no effect
    ├── NotConnected      no connection to the API could be made; the request was not sent
    ├── Unready           the server was reached but can't serve requests now; the request had no effect
    ├── Untrusted         the server's certificate was refused; the request was not sent
    └── Unanswered        the request was sent but not answered; it may have had an effect
"""


class DtsError(Exception):
    """The base class of all errors. The text can be shown to the user."""

    may_have_happened = False
    api_code = ""
    """The `code` of the API's answer, like FORBIDDEN; empty if the error has another source."""
    advised = False
    """Whether the API has marked the text as one that says what to do."""

    def __reduce__(self) -> tuple[object, ...]:
        # `copy` and `pickle` would call the class with the text, but some subclasses take other arguments.
        return _restore_error, (type(self), self.args), vars(self)


def _restore_error(kind: type[DtsError], args: tuple[object, ...]) -> DtsError:
    error = kind.__new__(kind)
    error.args = args
    return error


class Rejected(DtsError):
    """The request was refused and had no effect. Repeating it unchanged won't help."""


class InvalidTask(Rejected):
    """The submitted task is invalid. The text says what is wrong with each field."""


class NotAllowed(Rejected):
    """The caller is unknown or lacks the permission. The text says what is missing."""


class SessionEnded(NotAllowed):
    """The caller's login has expired, or was ended. The text says how to log in again."""


class BadSetting(Rejected):
    """A setting is invalid. The text has its name."""


class TaskFailed(DtsError):
    """The task has ended without success. The text says why.

    If its function raised an exception, `type`, `message` and `traceback` describe it. Otherwise they are empty.
    Secrets are masked in them. A message of over 2,000 characters, or a traceback of over 6,000, loses its middle.
    """

    task_id = ""
    type = ""
    """The name of the exception's class, like "ValueError" or "urllib.error.URLError"."""
    message = ""
    traceback = ""


class TaskStopped(SystemExit):
    """Raised inside a task's function when it is cancelled, reaches its time limit, or gets SIGTERM for another reason.

    `except Exception` does not catch it, and catching it does not change the task's result. An async function gets
    `asyncio.CancelledError` instead.

    It is raised once, and only in the function's thread. A long call of C code delays it. If the application has its
    own handler of SIGTERM, that runs instead. The process then ends with the function, without `atexit` handlers.

    The clean-up has DTS_GRACE seconds. Leaving `with ThreadPoolExecutor()` waits for its threads, so put `try` and
    `finally` inside that block. A child process of `subprocess.run` also gets SIGTERM, and may use 80 % of the time.
    """

    def __init__(self, code: int = 143) -> None:
        # Without a code, one that a test raises would count as a success.
        super().__init__(code)


class CorruptTask(DtsError):
    """The stored data of a task is invalid, because another program changed it."""


class Unavailable(DtsError):
    """A server can't be reached. The request had no effect; try again later."""

    of_read = False
    """Whether the request is known to have been a read, which is safe to repeat."""


class NotConnected(Unavailable):
    """No connection to the API could be made, so the request was not sent."""


class Unready(Unavailable):
    """The server can't serve requests now, for example because it is full or starting. The text says what to do."""


class Untrusted(Unavailable):
    """The server's certificate was refused, or it has none. The request was not sent. The text says what to do."""

    unknown_ca = False
    """Whether the reason is that no trusted CA has signed the certificate."""


class Unanswered(Unavailable):
    """No answer came. The request may have been carried out, so repeat it only if that is safe."""

    may_have_happened = True


class MistakeWarning(UserWarning):
    """A field or option is valid, but probably does not do what was meant."""
