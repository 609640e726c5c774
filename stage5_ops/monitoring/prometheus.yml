# The configuration of Prometheus for dts. task-api lists the addresses of all processes at /metrics/targets.
# Copy it to a folder outside of dts. There, change the url of task-api, the file with a token of the role viewer
# (`dts token add prometheus --role viewer --all-projects`), and the address of Alertmanager.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
  external_labels:
    cluster: dts

rule_files:
  - rules.yml
  - alerts.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]

scrape_configs:
  - job_name: dts
    http_sd_configs:
      - url: http://127.0.0.1:8080/metrics/targets
        refresh_interval: 15s
        authorization:
          type: Bearer
          credentials_file: dts-token
    sample_limit: 20000
