# Scrapes one local node: prometheus --config.file=deploy/prometheus/prometheus.yml
global:
  scrape_interval: 15s
rule_files: [rules.yml]
scrape_configs:
  - job_name: ottla
    static_configs:
      - targets: ["localhost:9404"]
