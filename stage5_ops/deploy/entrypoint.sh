#!/bin/sh
# The entry point of the image. Its arguments are a command of `dts`, or a single role with its options.
case "$1 $2" in
"--help "* | "-h "*)
    printf 'Without arguments, this image runs `dts server`. It takes any command of dts (try `help`), or a role:\n\n'
    exec python -m stage5_ops "$@"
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
exec dts "$@"
