# Runs `dts server` in one container, with all its data in one volume. In the root of a checkout:
#
#   git archive HEAD | docker build -f stage5_ops/deploy/Dockerfile -t dts:local -
#   export COMPOSE_FILE=$PWD/stage5_ops/deploy/compose.server.yaml
#   docker compose up -d
#   docker compose exec server dts server admin-token
#
# The console is at http://127.0.0.1:8080. `docker compose down` keeps the data; with --volumes it deletes them.
# docs/docker.md has upgrade, backup and restore.
#
# Tasks run in this container as the server's user, so they can read its data. The image has no bubblewrap for a sandbox,
# so only commands that an admin wrote run here. For the others, let other machines join, through a proxy with HTTPS in
# front of this port: see docs/agents.md and docs/sandbox.md.
name: dts-server

services:
  server:
    image: dts:${DTS_VERSION:-local}
    pull_policy: never
    entrypoint: [dts, server]
    # Plain HTTP, because the port is open only to this machine. Before you open it to others, remove --behind-proxy
    # to get HTTPS, and change the health check.
    command: [--data, /var/lib/dts/server, --listen, "0.0.0.0:8080", --behind-proxy]
    ports: ["127.0.0.1:8080:8080"]
    environment:
      # Secrets may cross the bridge without TLS. The published port arrives from there, too.
      DTS_PRIVATE_NETWORKS: ${SUBNET:-172.29.85}.0/24
      # The default would follow the cores of the host, whatever limits this container has.
      DTS_SLOTS: ${DTS_SLOTS:-4}
      # Add other settings here. Behind a proxy, links in messages need its address:
      #DTS_CONSOLE_URL: https://dts.example.com
    # The agent's id, which must stay the same in a new container.
    hostname: dts-server
    volumes: ["data:/var/lib/dts"]
    restart: unless-stopped
    init: true
    # A stop waits for running tasks. Compose needs a limit, after which it kills them.
    # To end them earlier: docker compose kill -s TERM server
    stop_grace_period: 86400s
    read_only: true
    # Docker's default is noexec, with which a task can't run a program that it has put there.
    tmpfs: ["/tmp:exec"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging: {driver: json-file, options: {max-size: 20m, max-file: "5"}}
    healthcheck:
      # No argument may have a blank, because podman would split it there.
      test: [CMD, curl, -fsS, --noproxy, 127.0.0.1, "http://127.0.0.1:8080/readyz"]
      interval: 10s
      timeout: 5s
      start_period: 30s

networks:
  default:
    # Set SUBNET if one of your networks has these addresses.
    ipam: {config: [{subnet: "${SUBNET:-172.29.85}.0/24"}]}

volumes:
  data:
