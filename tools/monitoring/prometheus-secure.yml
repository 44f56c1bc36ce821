# Prometheus configuration for a store with credentials and TLS; see larder-metrics(7).
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [larder-alerts.yml]

scrape_configs:
  - job_name: larder-master
    metrics_path: /admin/metrics
    scheme: https
    tls_config: {ca_file: larder-ca.pem}
    # Create this access key with: larder key add prometheus --permissions metrics
    basic_auth: {username: prometheus, password_file: larder-password}
    static_configs:
      - targets: ["localhost:3000"] # Add every master that `larder status` lists.
        labels: {store: main}

  - job_name: larder-volume
    metrics_path: /admin/metrics
    scheme: https
    tls_config: {ca_file: larder-ca.pem}
    static_configs:
      - targets: ["localhost:3001"] # Add every volume that `larder status` lists.
        labels: {store: main}
