# Scrapes three nodes, under the host names that the cluster compose files use.
global:
  scrape_interval: 15s
rule_files:
  - rules.yml
scrape_configs:
  - job_name: mcp-v8
    # With authentication, save the output of `mcp-v8 key create prometheus --role viewer`, and enable this line.
    # authorization: { credentials_file: /etc/prometheus/mcp-v8.key }
    static_configs:
      - targets: [n1:8080, n2:8080, n3:8080]
    dns_sd_configs:
      - { names: [compute], type: A, port: 8080 }
