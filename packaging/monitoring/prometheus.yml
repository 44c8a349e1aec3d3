# An example: all nodes of one cluster, after 'cluster config set MetricsPort=9345'. Keep alerts.yml beside it.
scrape_configs:
  - job_name: clussvc
    scrape_interval: 15s
    static_configs:
      - targets: ["192.0.2.11:9345", "192.0.2.12:9345", "192.0.2.13:9345"]

rule_files:
  - alerts.yml
