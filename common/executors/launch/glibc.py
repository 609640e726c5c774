"""Starts programs inside control groups by posix_spawn, which glibc 2.39 and later have for that."""

import ctypes
import errno
import os
import signal
from collections.abc import Sequence

Words = ctypes.Array[ctypes.c_char_p]
"""An array of strings for a C function, with a NULL at the end."""
_STDERR = 2
_ROOM = 1024
"""Bytes for each of glibc's structures. The largest has 336."""
_SETSIGDEF, _SETSID, _SETCGROUP = 0x04, 0x80, 0x100
_PYTHON_IGNORES = (signal.SIGPIPE, signal.SIGXFSZ)


def version() -> str:
    """Return the name and version of the C library, like `glibc 2.39`."""
    try:
        return os.confstr("CS_GNU_LIBC_VERSION") or "the C library"
    except OSError, ValueError:
        return "the C library"


def is_supported() -> bool:
    """Return whether the C library can start programs inside control groups."""
    return hasattr(ctypes.CDLL(None), "posix_spawnattr_setcgroup_np")


class PosixSpawn:
    """Starts programs like `run` in launch.c, but does not wait for their end. Thread-safe."""

    def __init__(self) -> None:
        self._libc = ctypes.CDLL(None)
        self._defaults = ctypes.create_string_buffer(_ROOM)
        self._libc.sigemptyset(self._defaults)
        for number in _PYTHON_IGNORES:
            self._libc.sigaddset(self._defaults, int(number))

    def __call__(  # noqa: PLR0917 - like the function in C
        self,
        path: bytes,
        texts: bytes,
        argc: int,
        _envc: int,
        cwd: bytes,
        group: int,
        _events: int,
        _cancelled: int,
        _within: int,
        it: ctypes.Array[ctypes.c_int],
        user: bytes | None = None,
    ) -> int:
        """Return the pid, or a negative errno if the program did not begin."""
        if user:
            # posix_spawn can't change the user.
            return -errno.EPERM
        words = texts.split(b"\0")[:-1]
        argv, env = _array(words[:argc]), _array(words[argc:])
        output, writing = os.pipe()
        try:
            pid = self._start(path, argv, env, cwd, writing, group) if writing > _STDERR else -errno.EBADF
            it[0], it[1] = output, -1
        finally:
            os.close(writing)
        if pid <= 0:
            os.close(output)
        return pid

    def _start(self, path: bytes, argv: Words, env: Words, cwd: bytes, output: int, group: int) -> int:  # noqa: PLR0917
        libc, pid = self._libc, ctypes.c_int()
        attributes, actions = ctypes.create_string_buffer(_ROOM), ctypes.create_string_buffer(_ROOM)
        libc.posix_spawnattr_init(attributes)
        libc.posix_spawn_file_actions_init(actions)
        try:
            error = (
                libc.posix_spawnattr_setflags(attributes, ctypes.c_short(_SETSIGDEF | _SETSID | _SETCGROUP))
                or libc.posix_spawnattr_setsigdefault(attributes, self._defaults)
                or libc.posix_spawnattr_setcgroup_np(attributes, group)
                or libc.posix_spawn_file_actions_addopen(actions, 0, os.devnull.encode(), os.O_RDWR, 0)
                or libc.posix_spawn_file_actions_adddup2(actions, output, 1)
                or libc.posix_spawn_file_actions_adddup2(actions, output, 2)
                or libc.posix_spawn_file_actions_addchdir_np(actions, cwd)
                or libc.posix_spawn_file_actions_addclosefrom_np(actions, 3)
                or libc.posix_spawn(ctypes.byref(pid), path, actions, attributes, argv, env)
            )
        finally:
            libc.posix_spawn_file_actions_destroy(actions)
            libc.posix_spawnattr_destroy(attributes)
        return -error if error else pid.value


def _array(words: Sequence[bytes]) -> Words:
    return (ctypes.c_char_p * (len(words) + 1))(*words, None)
