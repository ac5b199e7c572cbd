# Prometheus alerting rules. They expect the job name "walrus" (see docs/operating/monitoring.md). To load them:
#   rule_files: [alerts.yaml]
# Severity "critical": clients are affected, or soon will be. Severity "warning": investigate within a day.
groups:
  - name: walrus
    rules:
      - alert: WalrusNodeDown
        expr: up{job="walrus"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.instance }} is down"
          description: >-
            The other nodes continue to serve, but a three-node cluster can't tolerate a second failure. Start the node
            and check its log. If it can't be recovered, replace it.
          runbook_url: docs/operating/runbooks/nodes.md#node-down

      - alert: WalrusNoRaftLeader
        expr: walrus_raft_has_leader == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.instance }} has no Raft leader"
          description: >-
            If all nodes report this, the quorum is lost and writes fail: start the nodes that are down. If only this
            node reports it, check its network connection to the other nodes.
          runbook_url: docs/operating/runbooks/nodes.md#no-raft-leader

      - alert: WalrusOfflinePartitions
        expr: sum by (job) (walrus_partition_offline) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Offline partitions: {{ $value }}"
          description: >-
            Too few replicas of these partitions are online. `walrus cli check` lists the partitions and the nodes that
            are down. Start those nodes.
          runbook_url: docs/operating/runbooks/nodes.md#offline-partitions

      - alert: WalrusStorageFailed
        expr: walrus_storage_failed == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.instance }} has failed"
          description: >-
            A write or fsync failed, so the node rejects writes until it is restarted. Its partitions have failed over.
            Check the disk (dmesg, SMART) before you restart the node.
          runbook_url: docs/operating/runbooks/disks.md#storage-failed

      - alert: WalrusDiskFull
        expr: walrus_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.instance }} is full"
          description: >-
            The node rejects messages, and its replicas may be incomplete. Don't stop any other node. Expand the volume
            or delete old messages. Writes resume without a restart.
          runbook_url: docs/operating/runbooks/disks.md#disk-full

      - alert: WalrusDiskAlmostFull
        expr: (walrus_disk_free_bytes + walrus_storage_unused_bytes) / walrus_disk_total_bytes < 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value | humanizePercentage }} free disk space"
          description: "Expand the volume, reduce retention, or delete old messages."
          runbook_url: docs/operating/runbooks/disks.md#disk-almost-full

      - alert: WalrusUnderReplicatedSegments
        expr: sum by (job) (walrus_partition_under_replicated_segments) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Under-replicated segments: {{ $value }}"
          description: >-
            Another disk failure may cause data loss. Restart the node that is down, or add a node. If all nodes are up,
            `walrus cli check` shows why repair fails, or whether the cluster has fewer nodes than expected.
          runbook_url: docs/operating/runbooks/nodes.md#under-replicated-segments

      - alert: WalrusMisplacedReplicas
        expr: max by (job) (sum by (job, instance) (walrus_misplaced_segments)) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Segments with replicas in too few zones or on too few hosts: {{ $value }}"
          description: >-
            An outage of one zone or host may take their partitions offline. The cluster moves the replicas
            automatically. If the count doesn't drop, `walrus cli check` lists the partitions, full disks and failing
            repairs.
          runbook_url: docs/operating/runbooks/nodes.md#misplaced-replicas

      - alert: WalrusPossibleDataLoss
        expr: sum by (job) (walrus_partition_possible_loss_segments) > 0
        labels: { severity: warning }
        annotations:
          summary: "Segments that may have lost acknowledged messages: {{ $value }}"
          description: >-
            More disks failed simultaneously than these segments tolerate, or the segments were missing from a restored
            backup. `walrus cli check` lists the topics. Compare them with what the producers sent. This alert resolves
            when the segments are deleted.
          runbook_url: docs/operating/runbooks/disks.md#possible-data-loss

      - alert: WalrusLostMessages
        expr: sum by (job) (walrus_damaged_segments) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} segments have no complete copy"
          description: >-
            Consumers stop at the damage. `walrus cli damage list` shows the topics, offsets and times,
            and `walrus cli damage accept --all` gives them up.
          runbook_url: docs/operating/runbooks/disks.md#lost-messages

      - alert: WalrusCorruptData
        expr: increase(walrus_scrub_corrupt_replicas_total[1d]) + increase(walrus_scrub_corrupt_internal_logs_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Corrupt data was found on the disk of node {{ $labels.instance }}"
          description: >-
            Corrupt segments are repaired from another replica. If corruption recurs, replace the disk. If the node's log
            reports that the metadata log is corrupt, replace the node.
          runbook_url: docs/operating/runbooks/disks.md#corrupt-data

      - alert: WalrusNearLimit
        expr: max by (job, limit) (walrus_limit_usage_ratio) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Usage of the limit {{ $labels.limit }} is at {{ $value | humanizePercentage }}"
          description: >-
            `walrus cli check` shows the node or partition, and the recommended action. For the effect of each limit, see
            docs/operating/sizing.md.
          runbook_url: docs/operating/runbooks/load.md#near-limit

      - alert: WalrusBackupLag
        # Use the minimum, because an isolated node reports stale values.
        # If no node knows the lag, the alert fires with the value 0.
        expr: >-
          min by (job) (walrus_backup_lag_seconds) > max by (job) (walrus_backup_lag_threshold_seconds)
          or (0 * max by (job) (walrus_backup_lag_threshold_seconds) unless on (job) walrus_backup_lag_seconds)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Backup lag is {{ if $value }}{{ $value | humanizeDuration }}{{ else }}unknown{{ end }}"
          description: "Newer messages exist only on local disks. `walrus cli check` shows the cause."
          runbook_url: docs/operating/runbooks/backup.md#backup-lag

      - alert: WalrusBackupConflict
        expr: max by (job) (walrus_backup_conflict) > 0
        labels: { severity: critical }
        annotations:
          summary: "The backup has stopped: a clone of the cluster writes to the same backup prefix"
          description: "Stop the clone. Then run `walrus cli backup new-prefix` on the original cluster."
          runbook_url: docs/operating/runbooks/backup.md#backup-conflict

      - alert: WalrusRestorePointCorrupt
        # The alert fires for an hour after the repair, because the cause may recur.
        expr: max by (job) (max_over_time(walrus_backup_restore_point_corrupt[1h])) > 0
        labels: { severity: critical }
        annotations:
          summary: "Objects of the latest restore point are missing or corrupt"
          description: >-
            The cluster uploads them again, and `walrus cli check` fails until they are verified. Find out what deletes
            or modifies objects in the bucket.
          runbook_url: docs/operating/runbooks/backup.md#restore-point-corrupt

      - alert: WalrusBackupUnverified
        # A restarted node omits the age until the next verification. The second part looks for one in the history.
        expr: >-
          min by (job) (walrus_backup_verification_age_seconds) > 36 * 3600
          or (
            max by (job) (walrus_backup_lag_threshold_seconds)
            and on (job) max_over_time(walrus_backup_lag_threshold_seconds[1d] offset 36h)
            unless on (job) walrus_backup_verification_age_seconds
            unless on (job) max_over_time(
              (time() - walrus_backup_verification_age_seconds)[36h:1m]
            ) > time() - 36 * 3600
          )
        labels: { severity: warning }
        annotations:
          summary: "The backup has not been verified for more than 36 hours"
          description: "`walrus cli check` shows the cause. `walrus verify --bucket` verifies the complete backup."
          runbook_url: docs/operating/runbooks/backup.md#backup-unverified

      - alert: WalrusBackupIncomplete
        expr: >-
          walrus_bucket_up == 0 or walrus_bucket_mismatched_nodes > 0 or walrus_backup_stale_partitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} reports an incomplete backup"
          description: >-
            The node can't access the bucket, another node uses a different bucket, or some partitions are
            unresponsive. `walrus cli check` shows the cause.
          runbook_url: docs/operating/runbooks/backup.md#backup-incomplete

      - alert: WalrusMirrorStopped
        expr: sum by (job, mirror) (walrus_mirror_problems{kind="stopped"}) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.mirror }} has stopped copying {{ $value }} partitions"
          description: "`walrus cli mirror status` shows the reason, and the command that continues."
          runbook_url: docs/operating/runbooks/mirrors.md#mirror-stopped

      - alert: WalrusMirrorDiverged
        expr: max by (job, mirror) (walrus_mirror_problems{kind="diverged"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "The source of mirror {{ $labels.mirror }} has messages that its promoted topics lack"
          description: "A producer may still write to the source. Run `walrus cli mirror status`."
          runbook_url: docs/operating/runbooks/mirrors.md#mirror-diverged

      - alert: WalrusMirrorNotFollowing
        expr: >-
          sum by (job, mirror) (walrus_mirror_problems{kind=~"failing|detached"}) > 0
          unless on (job, mirror) walrus_mirror_paused > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.mirror }} doesn't follow some topics or groups of its source"
          description: "A failover would lack them. Run `walrus cli mirror status`."
          runbook_url: docs/operating/runbooks/mirrors.md#mirror-not-following

      - alert: WalrusMirrorLag
        expr: >-
          max by (job, mirror) (walrus_mirror_lag_seconds) > 300
          unless on (job, mirror) walrus_mirror_paused > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source"
          description: "The source may delete messages before they are copied. Run `walrus cli mirror status`."
          runbook_url: docs/operating/runbooks/mirrors.md#mirror-lag

      - alert: WalrusBucketObjectsMissing
        expr: max by (job) (walrus_bucket_missing_objects) > 0
        labels: { severity: critical }
        annotations:
          summary: "Objects without a local copy are missing from the bucket, or archived"
          description: >-
            Reads of these messages fail, and a restore would be incomplete. `walrus cli check` lists the objects. Check
            the bucket's lifecycle rules before they remove more objects.
          runbook_url: docs/operating/runbooks/backup.md#bucket-objects-missing

      - alert: WalrusHighProduceLatency
        # A bulk load waits by design, so the first metric excludes it. Its commits take about 250 ms.
        expr: >-
          histogram_quantile(0.99, rate(walrus_produce_fair_duration_seconds_bucket[5m])) > 0.5
          or histogram_quantile(0.99, rate(walrus_produce_commit_duration_seconds_bucket[5m])) > 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 produce latency is {{ $value | humanizeDuration }} on node {{ $labels.instance }}"
          description: >-
            This is the time until a batch is committed. `walrus_produce_admission_wait_seconds` is its wait for a saturated
            node, and `walrus_produce_commit_duration_seconds` its replication. For the latter, compare
            `walrus_storage_group_commit_duration_seconds` across nodes: a high value indicates a slow disk. If all values are
            low, check the network. `walrus_replication_lag_records` identifies lagging followers.
          runbook_url: docs/operating/runbooks/load.md#high-produce-latency

      - alert: WalrusConsumerLagGrowing
        # Kafka's console consumer creates a new group for each run, and never deletes it.
        expr: >-
          max by (job, group, topic) (walrus_consumer_group_lag_records{group!~"console-consumer-.*"}) > 1000
          and delta(max by (job, group, topic) (walrus_consumer_group_lag_records)[30m:1m]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} lags by {{ $value | humanize }} messages in {{ $labels.topic }}"
          description: >-
            The lag has grown for 30 minutes. `walrus cli groups describe {{ $labels.group }}` shows whether the consumers are
            down, too slow, or stuck at one offset.
          runbook_url: docs/operating/runbooks/consumers.md#consumer-lag-growing

      - alert: WalrusConsumerLagOld
        # A group without members for six hours is abandoned, or runs on a schedule.
        expr: >-
          max by (job, group, topic) (walrus_consumer_group_lag_seconds{group!~"console-consumer-.*"}) > 900
          and on (job, group) max_over_time(walrus_consumer_group_members[6h]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}"
          description: "`walrus cli groups describe {{ $labels.group }}` shows whether the consumers are down, too slow, or stuck."
          runbook_url: docs/operating/runbooks/consumers.md#consumer-lag-old

      - alert: WalrusConsumerMissedMessages
        expr: >-
          sum by (job, group, topic)
          (increase(walrus_consumer_group_missed_records_total{group!~"console-consumer-.*"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Messages in {{ $labels.topic }} were deleted before group {{ $labels.group }} consumed them"
          description: >-
            Increase the topic's retention, or speed up the consumers. If the group is no longer used, delete it.
          runbook_url: docs/operating/runbooks/consumers.md#consumer-missed-messages

      - alert: WalrusLongRunningTransaction
        # Raise the threshold if your transactions run longer, as Flink's do between checkpoints.
        expr: max by (job, topic) (walrus_transaction_oldest_open_age_seconds) > 300
        labels: { severity: warning }
        annotations:
          summary: "A transaction in {{ $labels.topic }} has been open for {{ $value | humanizeDuration }}"
          description: >-
            It holds back the last stable offset, which blocks read_committed consumers. `walrus cli transactions list` shows
            its producer and the blocked groups. If the producer is down or the transaction is hanging, abort it.
          runbook_url: docs/operating/runbooks/consumers.md#long-running-transaction

      - alert: WalrusQueueBacklog
        # The age of a delayed message includes its delay, so alert only on a sustained backlog.
        expr: max by (job, topic, queue) (walrus_queue_oldest_message_age_seconds) > 900
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Messages in {{ $labels.topic }} have waited {{ $value | humanizeDuration }} in queue {{ $labels.queue }}"
          description: "The queue's workers are down, or there are too few. `walrus cli queues list` shows the workers."
          runbook_url: docs/operating/runbooks/queues.md#queue-backlog

      - alert: WalrusQueueBlocked
        expr: max by (job, topic, queue, reason) (walrus_queue_blocked) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.queue }} of {{ $labels.topic }} is blocked: {{ $labels.reason }}"
          description: "`walrus cli check` shows the cause."
          runbook_url: docs/operating/runbooks/queues.md#queue-blocked

      - alert: WalrusDeadLetters
        expr: sum by (job, topic, queue) (walrus_queue_dead_letter_messages) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} messages in {{ $labels.topic }} were dead-lettered by queue {{ $labels.queue }}"
          description: "The dead letters' headers contain the reason. Fix the cause, then run `walrus cli queues redrive TOPIC QUEUE --all`. `queues discard` drops them."
          runbook_url: docs/operating/runbooks/queues.md#dead-letters

      - alert: WalrusQueueLostMessages
        expr: increase(walrus_queue_lost_messages_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Queue messages were deleted before they were acknowledged"
          description: "`walrus cli queues list` shows the affected queues. Increase the topic's retention, or add workers."
          runbook_url: docs/operating/runbooks/queues.md#queue-lost-messages

      - alert: WalrusBackgroundJobFailing
        expr: walrus_background_job_failing == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Background job {{ $labels.name }} on node {{ $labels.instance }} is failing or stalled"
          description: "`walrus cli check` shows the error, its impact, and the recommended action."
          runbook_url: docs/operating/runbooks/nodes.md#background-job-failing

      - alert: WalrusCoordinatorLimitReached
        expr: >-
          increase(walrus_group_limit_rejections_total[10m])
          + increase(walrus_transaction_limit_rejections_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} rejects new groups, members or transactional ids"
          description: "The node's log names the user, the limit and the remedy. Search it for `request at a limit`."
          runbook_url: docs/operating/runbooks/load.md#coordinator-limit-reached

      - alert: WalrusInternalErrors
        expr: increase(walrus_request_internal_errors_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests failed with internal errors on node {{ $labels.instance }}"
          description: >-
            The node failed these requests or closed their connections. Other requests are not affected. Its log has
            the stack trace ("bug: a request failed"). Please report the bug.
          runbook_url: docs/operating/runbooks/nodes.md#internal-errors

      - alert: WalrusMemoryPressure
        expr: min_over_time(walrus_memory_pool_waiting_requests[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests are waiting for the memory pool {{ $labels.pool }} on node {{ $labels.instance }}"
          description: "Requests were waiting at every scrape for five minutes. Increase the node's --memory."
          runbook_url: docs/operating/runbooks/load.md#memory-pressure

      - alert: WalrusMemoryPoolAlmostFull
        expr: >-
          walrus_memory_pool_used_bytes{pool="producers"}
          > 0.8 * walrus_memory_pool_limit_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The memory pool {{ $labels.pool }} is almost full on node {{ $labels.instance }}"
          description: >-
            When it is full, producer state is reloaded from disk. Reuse producers, or increase --memory.
          runbook_url: docs/operating/runbooks/load.md#memory-pool-almost-full

      - alert: WalrusMemoryAlmostFull
        # The minimum excludes garbage that has not been collected yet.
        expr: min_over_time(process_resident_memory_bytes[30m]) > 0.75 * walrus_memory_budget_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has used over 75% of its memory budget for 30 minutes"
          description: >-
            Above 78%, large requests wait for garbage collection. Increase --memory. For the memory requirements of
            partitions and stored data, see docs/operating/sizing.md.
          runbook_url: docs/operating/runbooks/load.md#memory-almost-full

      - alert: WalrusHighCpuUsage
        # The metric includes all threads, so the alert fires before the main thread is saturated.
        expr: rate(process_cpu_seconds_total{job="walrus"}[10m]) > 0.8
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} uses {{ $value | humanizePercentage }} of a core"
          description: >-
            One thread serves all clients of a node, so more cores don't help. Add nodes, which may share a host, or
            produce larger batches.
          runbook_url: docs/operating/runbooks/load.md#high-cpu-usage

      - alert: WalrusAuthenticationFailures
        expr: increase(walrus_authentication_failures_total[10m]) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} failed authentications in ten minutes on node {{ $labels.instance }}"
          description: >-
            This is a brute-force attempt, or a client with an outdated password. The node's log has the client host
            ("authentication failed").
          runbook_url: docs/operating/runbooks/nodes.md#authentication-failures

      - alert: WalrusCertificateExpiring
        expr: walrus_tls_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of node {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "TLS connections fail after it expires. Renew the certificate, or the CA in its chain that expires first."
          runbook_url: docs/operating/runbooks/nodes.md#certificate-expiring
