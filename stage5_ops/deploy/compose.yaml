# Runs all of dts on one machine with Docker, with as many processes as in production. For several machines, see
# `dts docs deployment`. Your secrets and settings go into a folder outside of the checkout. In the root of a checkout,
# after `make setup`:
#
#   CONFIG_DIR=~/dts-compose
#   mkdir -m 700 "$CONFIG_DIR"
#   cp stage5_ops/deploy/compose.env.example "$CONFIG_DIR/.env"
#   echo "CONFIG_DIR='$CONFIG_DIR'" >>"$CONFIG_DIR/.env"
#   echo "COMPOSE_FILE='$PWD/stage5_ops/deploy/compose.yaml'" >>"$CONFIG_DIR/.env"
#   cp stage5_ops/monitoring/alertmanager.yml "$CONFIG_DIR"
#   .venv/bin/dts token add admin --role admin --file "$CONFIG_DIR/tokens"
#   .venv/bin/dts token add prometheus --role viewer --file "$CONFIG_DIR/tokens" >"$CONFIG_DIR/prometheus"
#   mkdir "$CONFIG_DIR/keys"
#   .venv/bin/dts secret new-key "$CONFIG_DIR/keys/secret-keys"
#   chmod -R a+rX "$CONFIG_DIR"/*    # for the users in the containers; here, the folder's mode protects the files
#
# In that folder, set the values in .env, and name your receivers in alertmanager.yml. Then, and after each update:
#
#   git archive HEAD | docker build -f stage5_ops/deploy/Dockerfile -t dts:local -
#   cd ~/dts-compose && docker compose up -d
#
# The console is at http://127.0.0.1:8080. For other machines, put a proxy with HTTPS on this one: see nginx/dts.conf.
name: dts

x-quiet: &quiet
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging: {driver: json-file, options: {max-size: 20m, max-file: "5"}}

x-dts: &dts
  <<: *quiet
  image: dts:${DTS_VERSION:-local}
  pull_policy: never
  init: true
  read_only: true
  # Docker's default is noexec, with which a task can't run a program that it has put there.
  tmpfs: ["/tmp:exec"]
  depends_on:
    redis-1: {condition: service_healthy}
    redis-2: {condition: service_healthy}
    sentinel-1: {condition: service_healthy}
    zookeeper-1: {condition: service_healthy}
    zookeeper-2: {condition: service_healthy}
    kafka: {condition: service_healthy}
  healthcheck:
    # No argument may contain a blank, because podman splits it there.
    test: [CMD, curl, -fsS, --noproxy, 127.0.0.1, "http://127.0.0.1:9464/healthz"]
    interval: 10s
    timeout: 5s
    retries: 6
    start_period: 60s

x-settings: &settings
  DTS_REDIS_URL: redis+sentinel://sentinel-1:26379,sentinel-2:26379,sentinel-3:26379/dts/0
  DTS_REDIS_PASSWORD: ${DTS_REDIS_PASSWORD:?set it in .env, see compose.env.example}
  DTS_REDIS_SENTINEL_PASSWORD: ${DTS_REDIS_PASSWORD:?set it in .env, see compose.env.example}
  DTS_DURABILITY: durable
  DTS_ZOOKEEPER: zookeeper-1:2181,zookeeper-2:2181,zookeeper-3:2181/dts
  DTS_ZOOKEEPER_AUTH: dts:${DTS_ZOOKEEPER_PASSWORD:?set it in .env, see compose.env.example}
  DTS_KAFKA: kafka:9092
  DTS_KAFKA_SECURITY: SASL_PLAINTEXT
  DTS_KAFKA_MECHANISM: PLAIN
  DTS_KAFKA_USER: dts
  DTS_KAFKA_PASSWORD: ${DTS_KAFKA_PASSWORD:?set it in .env, see compose.env.example}
  DTS_RPC_SECRET: ${DTS_RPC_SECRET:?set it in .env, see compose.env.example}
  DTS_METRICS_LISTEN: 0.0.0.0:9464
  # Secrets may cross the bridge without TLS. Published ports arrive from there, too.
  DTS_PRIVATE_NETWORKS: ${SUBNET:-172.29.84}.0/24
  # For tasks with `submits`: the address at which they reach the APIs.
  #DTS_API_URL_FOR_TASKS: http://api-1:8080,http://api-2:8080

# Only task-managers open the archive and decrypt secrets. On one machine they can share a folder; several need S3.
x-managers: &managers
  DTS_ARCHIVE_URL: postgresql://dts:${POSTGRES_PASSWORD:?set it in .env, see compose.env.example}@postgres:5432/dts
  DTS_ARCHIVE_FILES: /var/lib/dts-archive/files
  DTS_RETENTION: 86400
  DTS_SECRET_KEYS: /etc/dts/keys/secret-keys

x-manager-volumes: &manager-volumes
  - archive-files:/var/lib/dts-archive
  # A folder, because `dts secret new-key` replaces the file, and a mounted file would stay the old one.
  - type: bind
    source: ${CONFIG_DIR:-./secrets}/keys
    target: /etc/dts/keys
    read_only: true
    bind: {create_host_path: false}

# Docker stops resolving the name of a stopped container, and a Sentinel that waits for a lookup starts no failover.
x-redis-hosts: &redis-hosts
  - redis-1:${SUBNET:-172.29.84}.11
  - redis-2:${SUBNET:-172.29.84}.12
  - redis-3:${SUBNET:-172.29.84}.13
  - sentinel-1:${SUBNET:-172.29.84}.21
  - sentinel-2:${SUBNET:-172.29.84}.22
  - sentinel-3:${SUBNET:-172.29.84}.23

x-redis: &redis
  <<: *quiet
  extra_hosts: *redis-hosts
  image: redis:7.4
  user: redis
  entrypoint: [sh, /etc/dts/redis/server.sh]
  stop_grace_period: 30s
  healthcheck:
    test: [CMD-SHELL, 'REDISCLI_AUTH=$$PASSWORD redis-cli ping | grep -q PONG']
    interval: 5s
    timeout: 3s
    retries: 12

x-sentinel: &sentinel
  <<: *quiet
  extra_hosts: *redis-hosts
  image: redis:7.4
  user: redis
  entrypoint: [sh, /etc/dts/redis/sentinel.sh]
  depends_on: {redis-1: {condition: service_healthy}}
  healthcheck:
    test: [CMD-SHELL, 'REDISCLI_AUTH=$$PASSWORD redis-cli -p 26379 ping | grep -q PONG']
    interval: 5s
    timeout: 3s
    retries: 12

x-watched: &watched
  FIRST: redis-1:6379
  SENTINELS: sentinel-1:26379 sentinel-2:26379 sentinel-3:26379
  SERVICE: dts
  DATA: /data
  PASSWORD: ${DTS_REDIS_PASSWORD:?set it in .env, see compose.env.example}

x-zookeeper: &zookeeper
  <<: *quiet
  image: zookeeper:3.9
  user: zookeeper
  healthcheck:
    test: [CMD-SHELL, "echo ruok | nc -w 2 127.0.0.1 2181 | grep -q imok"]
    interval: 5s
    timeout: 3s
    retries: 12

x-ensemble: &ensemble
  ZOO_SERVERS: server.1=zookeeper-1:2888:3888;2181 server.2=zookeeper-2:2888:3888;2181 server.3=zookeeper-3:2888:3888;2181
  ZOO_4LW_COMMANDS_WHITELIST: ruok,srvr
  ZOO_ADMINSERVER_ENABLED: "false"
  ZOO_AUTOPURGE_PURGEINTERVAL: 6

services:
  redis-1:
    <<: *redis
    environment: {<<: *watched, NAME: redis-1, PORT: 6379}
    volumes: [redis-1:/data, ./redis:/etc/dts/redis:ro]
    networks: {default: {ipv4_address: "${SUBNET:-172.29.84}.11"}}
  redis-2:
    <<: *redis
    environment: {<<: *watched, NAME: redis-2, PORT: 6379}
    volumes: [redis-2:/data, ./redis:/etc/dts/redis:ro]
    networks: {default: {ipv4_address: "${SUBNET:-172.29.84}.12"}}
  # A master accepts writes only while it has a replica, so one must be left after a failover.
  redis-3:
    <<: *redis
    environment: {<<: *watched, NAME: redis-3, PORT: 6379}
    volumes: [redis-3:/data, ./redis:/etc/dts/redis:ro]
    networks: {default: {ipv4_address: "${SUBNET:-172.29.84}.13"}}

  sentinel-1:
    <<: *sentinel
    environment: {<<: *watched, NAME: sentinel-1, PORT: 26379}
    volumes: [sentinel-1:/data, ./redis:/etc/dts/redis:ro]
    networks: {default: {ipv4_address: "${SUBNET:-172.29.84}.21"}}
  sentinel-2:
    <<: *sentinel
    environment: {<<: *watched, NAME: sentinel-2, PORT: 26379}
    volumes: [sentinel-2:/data, ./redis:/etc/dts/redis:ro]
    networks: {default: {ipv4_address: "${SUBNET:-172.29.84}.22"}}
  sentinel-3:
    <<: *sentinel
    environment: {<<: *watched, NAME: sentinel-3, PORT: 26379}
    volumes: [sentinel-3:/data, ./redis:/etc/dts/redis:ro]
    networks: {default: {ipv4_address: "${SUBNET:-172.29.84}.23"}}

  zookeeper-1:
    <<: *zookeeper
    environment: {<<: *ensemble, ZOO_MY_ID: 1}
    volumes: [zookeeper-1:/data, zookeeper-1-log:/datalog]
  zookeeper-2:
    <<: *zookeeper
    environment: {<<: *ensemble, ZOO_MY_ID: 2}
    volumes: [zookeeper-2:/data, zookeeper-2-log:/datalog]
  zookeeper-3:
    <<: *zookeeper
    environment: {<<: *ensemble, ZOO_MY_ID: 3}
    volumes: [zookeeper-3:/data, zookeeper-3-log:/datalog]

  kafka:
    <<: *quiet
    image: apache/kafka:4.1.0
    environment:
      KAFKA_NODE_ID: 1
      # Setting any variable disables all defaults of the image, including the path of its volume.
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: CLIENTS://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: CLIENTS
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
      KAFKA_LISTENER_NAME_CLIENTS_PLAIN_SASL_JAAS_CONFIG: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required
        username="broker" password="${DTS_KAFKA_PASSWORD:?set it in .env, see compose.env.example}"
        user_broker="${DTS_KAFKA_PASSWORD:?set it in .env, see compose.env.example}"
        user_dts="${DTS_KAFKA_PASSWORD:?set it in .env, see compose.env.example}";
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      # The minimum must not exceed the session time of dts, 10 s.
      KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS: 1000
    volumes: [kafka:/var/lib/kafka/data]
    stop_grace_period: 60s
    healthcheck:
      test: [CMD-SHELL, "nc -z 127.0.0.1 9092 || bash -c '</dev/tcp/127.0.0.1/9092'"]
      interval: 5s
      timeout: 5s
      retries: 24

  postgres:
    <<: *quiet
    image: postgres:17
    user: postgres
    environment:
      POSTGRES_USER: dts
      POSTGRES_DB: dts
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set it in .env, see compose.env.example}
    volumes: [postgres:/var/lib/postgresql/data]
    shm_size: 256m
    stop_grace_period: 60s
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, dts]
      interval: 5s
      timeout: 3s
      retries: 12

  scheduler-1:
    <<: *dts
    # For `docker compose build`. Only one service builds the image, because parallel builds of one tag can fail.
    build: {context: ../.., dockerfile: stage5_ops/deploy/Dockerfile}
    command: [scheduler]
    environment: {<<: *settings, DTS_SCHEDULER: scheduler-1, DTS_METRICS_ADVERTISE: "scheduler-1:9464"}
  scheduler-2:
    <<: *dts
    command: [scheduler]
    environment: {<<: *settings, DTS_SCHEDULER: scheduler-2, DTS_METRICS_ADVERTISE: "scheduler-2:9464"}

  manager-1:
    <<: *dts
    command: [manager]
    environment:
      <<: [*settings, *managers]
      DTS_MANAGER: manager-1
      DTS_RPC_LISTEN: 0.0.0.0:7000
      DTS_RPC_ADVERTISE: manager-1:7000
      DTS_METRICS_ADVERTISE: manager-1:9464
    volumes: *manager-volumes
  manager-2:
    <<: *dts
    command: [manager]
    environment:
      <<: [*settings, *managers]
      DTS_MANAGER: manager-2
      DTS_RPC_LISTEN: 0.0.0.0:7000
      DTS_RPC_ADVERTISE: manager-2:7000
      DTS_METRICS_ADVERTISE: manager-2:9464
    volumes: *manager-volumes

  api-1:
    <<: *dts
    command: [api]
    environment:
      <<: *settings
      DTS_API: api-1
      DTS_API_LISTEN: 0.0.0.0:8080
      DTS_API_TOKENS: /etc/dts/tokens
      DTS_METRICS_ADVERTISE: api-1:9464
    volumes: ["${CONFIG_DIR:-./secrets}/tokens:/etc/dts/tokens:ro"]
    ports: ["127.0.0.1:8080:8080"]
  api-2:
    <<: *dts
    command: [api]
    environment:
      <<: *settings
      DTS_API: api-2
      DTS_API_LISTEN: 0.0.0.0:8080
      DTS_API_TOKENS: /etc/dts/tokens
      DTS_METRICS_ADVERTISE: api-2:9464
    volumes: ["${CONFIG_DIR:-./secrets}/tokens:/etc/dts/tokens:ro"]
    ports: ["127.0.0.1:8081:8080"]

  agent-1:
    <<: *dts
    command: [agent]
    environment: {<<: *settings, DTS_AGENT: agent-1, DTS_SLOTS: 4, DTS_METRICS_ADVERTISE: "agent-1:9464"}
    # Stores results until they are reported.
    volumes: [agent-1:/var/lib/dts]
    # A stop waits for running tasks. Compose needs a limit, after which it kills them.
    stop_grace_period: 86400s
  agent-2:
    <<: *dts
    command: [agent]
    environment: {<<: *settings, DTS_AGENT: agent-2, DTS_SLOTS: 4, DTS_METRICS_ADVERTISE: "agent-2:9464"}
    volumes: [agent-2:/var/lib/dts]
    stop_grace_period: 86400s
  agent-3:
    <<: *dts
    command: [agent]
    environment: {<<: *settings, DTS_AGENT: agent-3, DTS_SLOTS: 4, DTS_METRICS_ADVERTISE: "agent-3:9464"}
    volumes: [agent-3:/var/lib/dts]
    stop_grace_period: 86400s

  prometheus:
    <<: *quiet
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.retention.time=15d]
    volumes:
      - ./prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring:/etc/dts/monitoring:ro
      - ${CONFIG_DIR:-./secrets}/prometheus:/etc/dts/prometheus-token:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]
  alertmanager:
    <<: *quiet
    image: prom/alertmanager:v0.28.1
    command: [--config.file=/etc/dts/alertmanager.yml]
    volumes: ["${CONFIG_DIR:-../monitoring}/alertmanager.yml:/etc/dts/alertmanager.yml:ro"]
    ports: ["127.0.0.1:9093:9093"]
  grafana:
    <<: *quiet
    image: grafana/grafana:12.1.0
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?set it in .env, see compose.env.example}
      GF_USERS_ALLOW_SIGN_UP: "false"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    volumes:
      - ./grafana/datasources.yaml:/etc/grafana/provisioning/datasources/dts.yaml:ro
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/dts.yaml:ro
      - ../monitoring:/etc/dts/monitoring:ro
      - grafana:/var/lib/grafana
    ports: ["127.0.0.1:3000:3000"]

networks:
  default:
    ipam:
      # The lower half is kept free for the fixed addresses.
      config: [{subnet: "${SUBNET:-172.29.84}.0/24", ip_range: "${SUBNET:-172.29.84}.128/25"}]

volumes:
  redis-1:
  redis-2:
  redis-3:
  sentinel-1:
  sentinel-2:
  sentinel-3:
  zookeeper-1:
  zookeeper-1-log:
  zookeeper-2:
  zookeeper-2-log:
  zookeeper-3:
  zookeeper-3-log:
  kafka:
  postgres:
  archive-files:
  agent-1:
  agent-2:
  agent-3:
  prometheus:
  grafana:
