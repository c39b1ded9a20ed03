# Prometheus for a Holdfast cluster: prometheus --config.file=prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - holdfast-alerts.yml
scrape_configs:
  - job_name: holdfast
    static_configs:
      - targets: ["localhost:8001", "localhost:8002", "localhost:8003"]
    # For nodes that run with --tls-cert and --auth.  Both files must be readable for Prometheus' user.
    # scheme: https
    # tls_config:
    #   ca_file: /etc/prometheus/holdfast-ca.crt
    # authorization:
    #   credentials_file: /etc/prometheus/holdfast.token
