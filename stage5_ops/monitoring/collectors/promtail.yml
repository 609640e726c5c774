# Promtail sends the journal of the system units dts-* to Loki. They need DTS_LOG_FORMAT=json.
# Copy this file to /etc/promtail/config.yml, and change the URL of the client.

server:
  http_listen_port: 9080
  grpc_listen_port: 0

positions:
  filename: /var/lib/promtail/positions.yaml

clients:
  - url: http://loki:3100/loki/api/v1/push

scrape_configs:
  - job_name: dts
    journal:
      max_age: 12h
      labels:
        job: dts
    relabel_configs:
      - source_labels: [__journal__systemd_unit]
        regex: dts-.*
        action: keep
    pipeline_stages:
      - json:
          expressions:
            time: time
            level: level
            role: role
            member: member
      - timestamp:
          source: time
          format: RFC3339Nano
      - labels:
          level:
          role:
          member:
