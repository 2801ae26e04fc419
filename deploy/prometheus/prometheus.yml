# Scrapes three nodes, under the host names that the cluster compose files use.
global:
  scrape_interval: 15s
rule_files:
  - rules.yml
scrape_configs:
  - job_name: mcp-v8
    static_configs:
      - targets: [n1:8080, n2:8080, n3:8080]
    dns_sd_configs:
      - { names: [compute], type: A, port: 8080 }
