#!/bin/sh
# The entry point of the image. Its arguments are a command of `dts`, a single role with its options, or a shell.
case "$1 $2" in
"--help "* | "-h "*)
    printf 'Without arguments, this image runs `dts server`. It takes any command of dts (try `help`), or a role:\n\n'
    exec python -m stage5_ops "$@"
    ;;
"agent --help" | "agent -h")
    printf 'To join a `dts server`, see `agent join --help`. This is the role that connects to Redis itself:\n\n'
    exec python -m stage5_ops "$@"
    ;;
"sh "* | "bash "* | /*)
    exec "$@"
    ;;
"scheduler "* | "manager "* | "api "* | "ask "* | "agent " | "agent -"*)
    export DTS_LOG_FORMAT="${DTS_LOG_FORMAT:-json}"
    exec python -m stage5_ops "$@"
    ;;
"server "*)
    # A published port does not reach the container's loopback address.
    export DTS_API_LISTEN="${DTS_API_LISTEN:-0.0.0.0:8080}"
    ;;
"dts "*)
    shift
    exec "$0" "$@"
    ;;
esac
# Docker gives this home to a --user that the image doesn't have. An agent keeps its data in its home.
[ "$HOME" != / ] || export HOME=/var/lib/dts
exec dts "$@"
