apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate
  namespace: quorate
data:
  # The engines' certificates hold the addresses of the gateways' hosts and the names of the Services.
  # Set them before the nodes first start.
  node.toml: |
    endpoint_address = "10.0.0.1"
    endpoint_names = ["10.0.0.2", "quorate.quorate.svc", "databases.quorate.svc"]

    # Snapshots and backups need a bucket. Its credentials come from the secret quorate-archive.
    #[archive.s3]
    #bucket = "backups"
  # Each gateway adds its own host's address to this.
  gateway.toml: |
    # Gateways run without the privileges that direct connections need.
    direct_connections = false
    # The API reports this host for every endpoint, whichever gateway answers.
    endpoint_host = "databases.quorate.svc"
