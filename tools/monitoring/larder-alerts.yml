# Alert rules for Prometheus; see larder-metrics(7).
groups:
  - name: larder
    rules:
      - alert: LarderMasterDown
        expr: up{job="larder-master"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Master {{ $labels.instance }} cannot be scraped"
          description: "Check the Targets page in Prometheus. If the master has exited, read its log and restart it."

      - alert: LarderWritesRefused
        expr: larder_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Master {{ $labels.instance }} refuses writes"
          description: "Run 'larder status' to see the cause and what to do."

      - alert: LarderKeysUnreadable
        expr: sum by (store) (max by (store, shard) (larder_keys_unreadable)) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} keys have no available replica"
          description: "Run 'larder status' to see which volumes or disks are offline, and bring them back."

      - alert: LarderIndexDamaged
        expr: larder_index_damaged_records > 0
        labels: {severity: critical}
        annotations:
          summary: "The index of {{ $labels.instance }} has corrupt records"
          description: "Replace the index with 'larder rebuild' on that machine; see larder-recovery(7), 'The index is corrupt or lost'."

      - alert: LarderFailoverNotReady
        expr: max by (store, shard) (larder_failover_wanted) > max by (store, shard) (larder_failover_ready)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The failure of one machine could stop the store"
          description: "Run 'larder status', and read the lines below 'availability:'."

      - alert: LarderVolumeDown
        expr: min by (store, volume) (larder_volume_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} is not up"
          description: "Run 'larder status' to see the cause and what to do."

      - alert: LarderVolumeUnwatched
        expr: up{job="larder-volume"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.instance }} cannot be scraped"
          description: "Alerts for its disks cannot fire. Check the Targets page in Prometheus."

      - alert: LarderCopiesMissing
        expr: sum by (store) (max by (store, shard) (larder_keys_below)) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} keys are under-replicated"
          description: "Run 'larder status' to see the progress of the repair, or what is blocking it."

      - alert: LarderRepairStuck
        expr: max by (store) (larder_repair_oldest_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A key has waited {{ $value | humanizeDuration }} for repair"
          description: "Run 'larder status' and check that enough volumes have free space."

      - alert: LarderMoveStuck
        expr: max by (store, shard) (larder_shard_stalled_seconds) > 900
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} has moved no keys for {{ $value | humanizeDuration }}"
          description: "Run 'larder status' to see what the move is waiting for."

      - alert: LarderRoomLow
        expr: min by (store) (larder_free_bytes / larder_room_bytes) < 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the store's capacity is free"
          description: "Free up space, or add a disk with 'larder disk add'; see larder-disks(7), 'Add a disk'."

      - alert: LarderDiskClosed
        expr: larder_volume_subvolume_state{state!="up"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.instance }}/{{ $labels.subvolume }} is {{ $labels.state }}"
          description: "Check the volume server's log, and see larder-disks(7), 'Disk states'."

      - alert: LarderValuesDamaged
        expr: increase(larder_volume_damaged_values_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.instance }} has found corrupt replicas"
          description: "Each one is replaced if an intact replica exists. Check the volume's disks, which may be failing."

      - alert: LarderCertificateExpiring
        expr: |
          (larder_certificate_expiry_timestamp_seconds
            or larder_volume_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew the certificate, or its CA if that expires first. The server reloads the files automatically."

      - alert: LarderReloadFailed
        expr: |
          larder_credentials_reload_failed == 1 or larder_certificate_reload_failed == 1
            or larder_volume_certificate_reload_failed == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not reload its credentials or certificates"
          description: "The old ones are still in use. Find the cause in the server's log, and correct the file."

      # A shard that was down may have missed a report, so the best value counts.
      - alert: LarderOffsiteOverdue
        expr: min by (store, copy) (larder_offsite_overdue) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The offsite copy {{ $labels.copy }} is overdue"
          description: "Run 'larder offsite status' on the machine that makes the copy."

      # A nightly copy tries again after 15 minutes.
      - alert: LarderOffsiteFailing
        expr: min by (store, copy) (larder_offsite_failing) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The offsite copy {{ $labels.copy }} keeps failing"
          description: "Run 'larder offsite status' on the machine that makes the copy."

      - alert: LarderEventsLate
        expr: max by (store, target) (larder_webhook_oldest_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Events have waited {{ $value | humanizeDuration }} for the webhook target {{ $labels.target }}"
          description: "'larder status' shows the last error. Check the receiver, and the target's line in the --webhooks file."

      - alert: LarderEventsDropped
        expr: sum by (store, target) (increase(larder_webhook_dropped_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Events for the webhook target {{ $labels.target }} were dropped in the last hour"
          description: "The master's log says why. List the bucket to find the changes that the receiver has missed."

      - alert: LarderRequestsFailing
        expr: |
          sum without (class) (rate(larder_requests_total{class="5xx"}[5m]))
            / sum without (class) (rate(larder_requests_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail"
          description: "See 'larder status' and the master's log."

      - alert: LarderReadsSlow
        expr: histogram_quantile(0.99, rate(larder_volume_request_duration_seconds_bucket{kind="get"}[5m])) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The slowest 1% of reads from volume {{ $labels.instance }} take over {{ $value | humanizeDuration }}"
          description: "One of its disks may be overloaded or failing."
