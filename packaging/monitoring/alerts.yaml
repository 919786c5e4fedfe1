# Alert rules for Prometheus. They expect the gateways' /metrics under the job name `quorate`.
# Every gateway shows the whole region, so each rule joins the gateways' figures into one alert.
# `severity: page` means that a person should get up. `severity: ticket` can wait for the morning.
groups:
  - name: quorate
    rules:
      - alert: QuorateGatewayDown
        expr: up{job="quorate"} == 0 or absent(up{job="quorate"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: A gateway does not answer, so its APIs and endpoints are down.
          action: Restart the gateway, and read its log for the cause. Other alerts are blind while no gateway answers.

      - alert: QuorateCatalogDown
        expr: min by (region) (quorate_catalog_up) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: A gateway finds no quorum of the catalog of {{ $labels.region }}.
          action: Bring back the first node of at least two zones. Check the network between them and the gateway.

      - alert: QuorateAddressNotHeld
        expr: max by (region, address) (quorate_floating_address_held) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: No host answers at the floating address {{ $labels.address }}, or another machine does too.
          action: Read the warnings of `quorate status`, which name the endpoint and the cause.

      - alert: QuorateZoneDown
        expr: >-
          max by (region, zone) (label_replace(quorate_node_alive, "zone", "$1", "node", "(.*)-[0-9]+")) == 0
        for: 15m
        labels: {severity: page}
        annotations:
          summary: The whole zone {{ $labels.zone }} is down. The loss of another one stops writes.
          action: Start the zone's nodes. `quorate logs` shows why they ended.

      - alert: QuorateNodeDown
        expr: max by (region, node) (quorate_node_alive) == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The node {{ $labels.node }} is down.
          action: Start the node. `quorate logs` shows why it ended.

      - alert: QuorateResourceTakesNoWrites
        expr: max by (region, kind, id) (quorate_resource_takes_writes) == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.id }} takes no writes.
          action: Read its rows in `quorate status`, and its events. Start the nodes that it lacks, or add storage if it is full.

      - alert: QuorateStandbyNotInSync
        expr: max by (region, id) (quorate_member_in_sync{role="standby"}) == 0
        for: 15m
        labels: {severity: page}
        annotations:
          summary: The standby of {{ $labels.id }} is not in sync, so the instance cannot fail over.
          action: Read the standby's row in `quorate status`. Start its node, or free space on that node's disk.

      - alert: QuorateCopiesMissing
        expr: min by (region, kind, id) (quorate_resource_copies - quorate_resource_ready_copies) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: The {{ $labels.kind }} {{ $labels.id }} lacks some of its copies.
          action: Run `quorate wait`, which names each missing copy. Start its node, or add a node to its zone.

      - alert: QuorateCopyDamaged
        expr: max by (region, node) (quorate_node_damaged_copies) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: The node {{ $labels.node }} has a damaged copy.
          action: Read its warning in `quorate status`, and run `quorate copies` for that resource. Check the node's disk.

      - alert: QuorateDiskAlmostFull
        expr: min by (region, node) (quorate_node_disk_free_bytes / quorate_node_disk_size_bytes) < 0.05
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The disk of {{ $labels.node }} has less than 5% free. A node ends when its disk is full.
          action: Enlarge the disk, or delete resources and snapshots. Never delete files in the node's folder.

      - alert: QuorateStorageAlmostFull
        expr: min by (region, id) (quorate_member_free_storage_bytes) < 1024 * 1024 * 1024
        for: 5m
        labels: {severity: page}
        annotations:
          summary: The DB instance {{ $labels.id }} has less than 1 GiB of its storage free.
          action: Raise it with `aws rds modify-db-instance --allocated-storage`, or delete data. A full instance only reads.

      - alert: QuorateBackupBehind
        expr: min by (region, kind, id) (quorate_backup_lag_seconds) > 3600
        for: 10m
        labels: {severity: page}
        annotations:
          summary: The last hour of the {{ $labels.kind }} {{ $labels.id }} cannot be restored.
          action: Run `quorate backups`. Check that the archive answers and has space.

      - alert: QuorateBackupFailing
        expr: max by (region, kind, id) (quorate_backup_failing) == 1
        for: 15m
        labels: {severity: page}
        annotations:
          summary: A backup of the {{ $labels.kind }} {{ $labels.id }} is stuck, or failed its trial restore.
          action: Run `quorate backups`, which shows the cause. Mend it, and take a snapshot by hand.

      - alert: QuorateReplicaBehind
        expr: min by (region, id) (quorate_member_lag_milliseconds{role=~"replica|reader"}) > 300000
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: The replica {{ $labels.id }} serves data that is more than five minutes old.
          action: Look for long queries on it, and for a busy disk on its node. Read from the writer meanwhile.

      - alert: QuorateGlobalTableBehind
        expr: min by (region, table, receiving_region) (quorate_dynamodb_replication_oldest_milliseconds) > 300000
        for: 5m
        labels: {severity: page}
        annotations:
          summary: Writes to {{ $labels.table }} have not reached {{ $labels.receiving_region }} for five minutes.
          action: Check that region and the network to it. `quorate link restore` ends a cut that was made by hand.

      - alert: QuorateDynamoDBErrors
        expr: >-
          sum(rate(quorate_dynamodb_requests_total{status="5xx"}[5m])) / sum(rate(quorate_dynamodb_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: page}
        annotations:
          summary: More than 5% of DynamoDB's calls fail with a server error.
          action: Look in `quorate status` for partitions without a leader, and start their nodes.
