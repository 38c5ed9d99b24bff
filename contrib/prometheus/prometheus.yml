# Scrapes the agents of a cluster that run with `--http`, and loads the alerts. docs/monitoring.md explains both.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - bruit-alerts.yml

scrape_configs:
  # The alerts expect this name to begin with "bruit". If you have several clusters, give each a job of its own.
  - job_name: bruit
    static_configs:
      - targets:
          - host-1.example:9464
          - host-2.example:9464
          - host-3.example:9464
