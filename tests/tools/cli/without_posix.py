"""Runs `dts ARGUMENTS`, or `-c CODE`, without the modules and names that Python lacks on Windows."""

import os
import select
import signal
import socket
import sys
import time
from importlib import import_module

# These choose their code by the system's name, so they work on Windows but need POSIX here.
for portable in ("subprocess", "shutil", "tempfile", "asyncio", "click._termui_impl", "pathlib", "uuid", "random"):
    import_module(portable)

for module in ("pwd", "grp", "fcntl", "resource", "termios", "tty", "pty", "posix", "syslog", "readline"):
    sys.modules[module] = None

MISSING = {
    os: """fork forkpty register_at_fork getuid geteuid getgid getegid getgroups setuid setgid setsid getsid getpgid
        getpgrp setpgid killpg chown fchown fchmod uname sysconf nice mkfifo wait wait3 wait4 waitid pipe2 openpty
        ttyname getloadavg statvfs fdatasync pread pwrite sendfile lockf sched_getaffinity pidfd_open posix_spawn
        get_blocking set_blocking getxattr environb WNOHANG O_NONBLOCK O_CLOEXEC O_NOFOLLOW O_DIRECTORY O_NOCTTY""",
    signal: """SIGHUP SIGKILL SIGQUIT SIGALRM SIGPIPE SIGCHLD SIGUSR1 SIGUSR2 SIGSTOP SIGCONT SIGTSTP SIGTTIN
        SIGTTOU SIGWINCH SIGBUS SIGXCPU SIGXFSZ ITIMER_REAL alarm setitimer pause pthread_kill pthread_sigmask
        sigwait pidfd_send_signal""",
    select: "poll epoll POLLIN POLLOUT",
    socket: "AF_UNIX SO_PEERCRED",
    time: "tzset clock_gettime CLOCK_MONOTONIC CLOCK_BOOTTIME",
}
for owner, names in MISSING.items():
    for name in names.split():
        vars(owner).pop(name, None)

if sys.argv[1] == "-c":
    exec(sys.argv[2])
else:
    import_module("dts_start").command()
