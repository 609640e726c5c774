"""Makes this Python look like one on macOS. Python loads it by itself, because its folder is on PYTHONPATH.

It hides what only Linux has, and adds the limits of macOS that are known to matter. Programs in other languages still
see Linux. So does psutil, which has its own code for macOS.
"""

import errno
import os
import sys
import sysconfig
import types

HIDDEN = {
    "os": "eventfd EFD_ memfd_ MFD_ pidfd_ P_PIDFD sched_getaff sched_setaff pipe2 waitid O_PATH O_TMPFILE O_NOATIME "
    "O_DIRECT$ getxattr setxattr listxattr removexattr getres setres fdatasync posix_fa splice copy_file_range "
    "getrandom unshare setns CLONE_ timerfd_",
    "select": "epoll EPOLL POLLRDHUP",
    "selectors": "EpollSelector",
    "signal": "pidfd_ SIGRT SIGPWR sigtimedwait sigwaitinfo",
    "socket": "SO_PEERCRED SO_PASSCRED SCM_CREDENTIALS TCP_KEEPIDLE TCP_USER_TIMEOUT TCP_CORK TCP_QUICKACK AF_NETLINK "
    "SOCK_CLOEXEC SOCK_NONBLOCK MSG_MORE",
    "time": "CLOCK_BOOTTIME CLOCK_TAI pthread_getcpuclockid",
    "resource": "prlimit",
    "fcntl": "F_SETPIPE_SZ F_GETPIPE_SZ F_ADD_SEALS F_SEAL_",
}
"""The beginnings of names, by module. `$` ends a name."""
NOT_IN_LIBC = ("prctl", "renameat2", "malloc_trim", "posix_spawnattr_setcgroup_np", "setns", "unshare")
LONGEST_SOCKET_PATH = 103
APPLES_PROGRAMS = ("sh", "dash", "bash", "sleep", "cat", "env", "tail")
"""macOS does not show the environment of its own programs."""


def refuse_proc(path: object) -> None:
    if not isinstance(path, str | bytes | os.PathLike):
        return
    name = os.fsdecode(path)
    if f"{name}/".startswith(("/proc/", "/sys/", "/dev/shm/")) and not called_by_psutil():
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), name)


def called_by_psutil() -> bool:
    frame = sys._getframe()
    while frame and not frame.f_globals.get("__name__", "").startswith("psutil"):
        frame = frame.f_back
    return frame is not None


def audit(event: str, arguments: tuple) -> None:
    if event in ("open", "os.listdir", "os.scandir", "ctypes.dlopen"):
        refuse_proc(arguments[0])
    elif event == "ctypes.dlsym" and arguments[1] in NOT_IN_LIBC:
        raise AttributeError(f"dlsym(RTLD_DEFAULT, {arguments[1]}): symbol not found")
    elif event in ("socket.bind", "socket.connect") and isinstance(arguments[1], str | bytes):
        path = os.fsencode(arguments[1])
        refuse_proc("/proc" if path.startswith(b"\0") else path)
        if len(path) > LONGEST_SOCKET_PATH:
            raise OSError("AF_UNIX path too long")


def hide_files() -> None:
    def without_proc(function):
        def checked(path, *more, **options):
            refuse_proc(path)
            return function(path, *more, **options)

        for supporting in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
            if function in supporting:
                supporting.add(checked)
        return checked

    # These raise no audit events.
    os.stat, os.lstat, os.readlink = map(without_proc, (os.stat, os.lstat, os.readlink))
    sys.addaudithook(audit)


def hide_names() -> None:
    for module, beginnings in [(__import__(name), tuple(text.split())) for name, text in HIDDEN.items()]:
        for name in [name for name in vars(module) if f"{name}$".startswith(beginnings)]:
            delattr(module, name)
            if name in getattr(module, "__all__", ()):
                module.__all__.remove(name)
    sys.modules["selectors"].DefaultSelector = sys.modules["selectors"].PollSelector


def limit_psutil() -> None:
    try:
        import psutil
    except ImportError:
        return

    def denied(*_, **__):
        raise psutil.AccessDenied

    def only_own(method):
        def checked(process, *more, **options):
            if process.pid == 1 or process.uids().real != os.getuid():
                raise psutil.AccessDenied(process.pid)
            if method.__name__ == "environ" and os.path.basename(process.exe()) in APPLES_PROGRAMS:  # noqa: PTH119
                return {}
            return method(process, *more, **options)

        return checked

    psutil.net_connections = denied
    for name in ("environ", "cmdline", "net_connections", "num_threads", "cpu_times", "memory_info", "open_files"):
        setattr(psutil.Process, name, only_own(getattr(psutil.Process, name)))


def rename_system() -> None:
    # The name of its data file contains the platform.
    sysconfig.get_config_vars()
    real = os.uname()
    os.uname = lambda: os.uname_result(("Darwin", real.nodename, "24.0.0", "Darwin Kernel Version", real.machine))
    sys.platform = "darwin"
    # urllib asks it for the system's proxies.
    sys.modules["_scproxy"] = types.SimpleNamespace(
        _get_proxies=dict, _get_proxy_settings=lambda: {"exclude_simple": False, "exceptions": []}
    )


limit_psutil()
hide_names()
rename_system()
hide_files()
