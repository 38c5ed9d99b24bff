# Finds and scrapes the agents of a cluster that run with `--http`, and loads the alerts. docs/monitoring.md explains both.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - bruit-alerts.yml

scrape_configs:
  # The alerts expect this name to begin with "bruit". If you have several clusters, give each a job of its own.
  - job_name: bruit
    # Each of these agents lists all members. Name two, and at least one in each zone. Prometheus scrapes a member once,
    # however many list it, and its label `instance` is the member's IP address with the port.
    http_sd_configs:
      - url: http://host-1.example:9464/targets.json
        refresh_interval: 15s
      - url: http://host-2.example:9464/targets.json
        refresh_interval: 15s
