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
          description: "Prometheus' page of targets says why. If it has ended, read its log and start it."

      - alert: LarderWritesRefused
        expr: larder_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Master {{ $labels.instance }} refuses writes"
          description: "'larder status' says why, and what to do."

      - alert: LarderKeysUnreadable
        expr: sum by (store) (max by (store, shard) (larder_keys_unreadable)) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} keys have no copy within reach"
          description: "Bring back the volumes that are away; 'larder status' names them."

      - alert: LarderIndexDamaged
        expr: larder_index_damaged_records > 0
        labels: {severity: critical}
        annotations:
          summary: "The index of {{ $labels.instance }} has damaged records"
          description: "The master's log names them; see larder-recovery(7)."

      - alert: LarderVolumeDown
        expr: min by (store, volume) (larder_volume_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.volume }} is not up"
          description: "'larder status' says why, and what to do."

      - alert: LarderVolumeUnwatched
        expr: up{job="larder-volume"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.instance }} cannot be scraped"
          description: "No alert tells of its disks. Prometheus' page of targets says why."

      - alert: LarderCopiesMissing
        expr: sum by (store) (max by (store, shard) (larder_keys_below)) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} keys have too few copies"
          description: "'larder status' shows how far repair is, or what it lacks."

      - alert: LarderRepairStuck
        expr: max by (store) (larder_repair_oldest_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A key has waited {{ $value | humanizeDuration }} for repair"
          description: "Are there enough volumes with room? See 'larder status'."

      - alert: LarderMoveStuck
        expr: max by (store, shard) (larder_shard_stalled_seconds) > 900
        labels: {severity: warning}
        annotations:
          summary: "Shard {{ $labels.shard }} has handed over no keys for {{ $value | humanizeDuration }}"
          description: "'larder status' says what the move waits for."

      - alert: LarderRoomLow
        expr: min by (store) (larder_free_bytes / larder_room_bytes) < 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the room is free"
          description: "Add a volume with 'larder add-volume HOST:PORT', or make room."

      - alert: LarderDiskClosed
        expr: larder_volume_subvolume_state{state!="up"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.instance }}/{{ $labels.subvolume }} is {{ $labels.state }}"
          description: "The volume's log says why; see larder-volume(8)."

      - alert: LarderValuesDamaged
        expr: increase(larder_volume_damaged_values_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Volume {{ $labels.instance }} has found damaged values"
          description: "They are made anew where another copy is good. Its disk may be failing."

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
          summary: "Readers wait {{ $value | humanizeDuration }} for volume {{ $labels.instance }}"
          description: "One of its disks is overloaded or failing."
