global:
  scrape_interval: 5s
  evaluation_interval: 5s
rule_files: [rules.yml]
scrape_configs:
  # The alert rules expect this name.
  - job_name: ottla
    scheme: https
    tls_config:
      ca_file: secrets/prometheus/ca.pem
    basic_auth:
      username: prometheus
      password_file: secrets/prometheus/password
    static_configs:
      - targets: ["localhost:9404", "localhost:9405", "localhost:9406"]
