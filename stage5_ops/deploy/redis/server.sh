#!/bin/sh
# Starts one Redis server of a master with replicas. It first asks the Sentinels which server is the master now. If an
# old master started as master again, its writes would be lost.
#   NAME PORT    the name and port of this server
#   FIRST        host:port of the master if the Sentinels know none
#   SENTINELS    "host:port host:port host:port"
#   SERVICE      the name of the monitored service
#   PASSWORD     the password of Redis and of the Sentinels
#   DATA         its directory
set -eu

ask() {
    REDISCLI_AUTH=$PASSWORD timeout 5 redis-cli --no-auth-warning -h "${1%:*}" -p "${1#*:}" SENTINEL "$2" "$SERVICE" \
        2>/dev/null
}

tell_self() {
    REDISCLI_AUTH=$PASSWORD timeout 5 redis-cli --no-auth-warning -p "$PORT" "$@" 2>/dev/null
}

allow_promotion_when_copied() {
    while kill -0 $$ 2>/dev/null; do
        # The master may have died since the copy. A link that was never up is down since -1 seconds.
        if tell_self INFO replication | grep -Eq 'master_link_status:up|master_link_down_since_seconds:[0-9]'; then
            rm -f "$DATA/not-copied"
            [ "$(tell_self CONFIG SET replica-priority 100)" != OK ] || return 0
        fi
        sleep 0.5
    done
}

own="$NAME $PORT" master= replicas=
for sentinel in $SENTINELS; do
    answer=$(ask "$sentinel" GET-MASTER-ADDR-BY-NAME | tr '\n' ' ') || continue
    answer=${answer% }
    case $answer in
    *[a-z0-9]*\ [0-9]*)
        master=$answer
        # If a Sentinel names this server, ask the others, too: it may not know of a failover yet.
        [ "$answer" = "$own" ] || break
        replicas=$replicas$(ask "$sentinel" REPLICAS || true)
        ;;
    esac
done
if [ "$master" = "$own" ] && [ -n "$replicas" ] && ! [ -e "$DATA/appendonlydir" ]; then
    echo "The Sentinels name this server as the master, but $DATA has no data, and the replicas would copy that." \
        "Waiting for the failover. If no replica has the data, restore a backup: dts docs backup"
    sleep 2
    exec sh "$0" "$@"
fi
[ -n "$master" ] || master="${FIRST%:*} ${FIRST#*:}"

set -- --port "$PORT" --dir "$DATA" --requirepass "$PASSWORD" --masterauth "$PASSWORD" \
    --replica-announce-ip "$NAME" --replica-announce-port "$PORT" \
    --maxmemory-policy noeviction --appendonly yes --appendfsync always \
    --min-replicas-to-write 1 --min-replicas-max-lag 10 "$@"
if [ "$master" != "$own" ]; then
    set -- "$@" --replicaof "${master% *}" "${master#* }"
    [ -e "$DATA/appendonlydir" ] || : >"$DATA/not-copied"
    if [ -e "$DATA/not-copied" ]; then
        # The Sentinels would also promote a replica that is still empty, and the master would then copy that.
        set -- "$@" --replica-priority 0
        allow_promotion_when_copied &
    fi
fi
exec redis-server "$@"
