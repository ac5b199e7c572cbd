# Alert rules for Prometheus. They expect the job name of spec/OPERATIONS.md, "Prometheus":
#   rule_files: [alerts.yaml]
# "critical": clients are affected, or soon will be. "warning": look at it today.
groups:
  - name: walrus
    rules:
      - alert: WalrusNodeDown
        expr: up{job="walrus"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.instance }} doesn't answer"
          description: >-
            The other nodes go on without it, but a cluster of three doesn't survive a second one. Start the node, and
            look at its log. If it can't return, replace it.
          runbook: "OPERATIONS.md: A node dies"

      - alert: WalrusNoRaftLeader
        expr: walrus_raft_has_leader == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.instance }} has no Raft leader"
          description: >-
            If all nodes say so, a majority is gone, and nothing can be written: start the nodes that are down. If only
            this one does, look at the network between it and the others.
          runbook: "OPERATIONS.md: A node dies"

      - alert: WalrusOfflinePartitions
        expr: sum by (job) (walrus_partition_offline) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Offline partitions: {{ $value }}"
          description: >-
            Too few of their replicas are online. `walrus cli check` names the partitions and the nodes that are
            down. Start those nodes.
          runbook: "OPERATIONS.md: A node dies"

      - alert: WalrusStorageFailed
        expr: walrus_storage_failed == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.instance }} has failed"
          description: >-
            A write or sync returned an error, so the node takes no more writes until a restart. Others have taken over.
            Look at the disk (dmesg, SMART) before you restart the node.
          runbook: "OPERATIONS.md: A failed sync"

      - alert: WalrusDiskFull
        expr: walrus_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.instance }} is full"
          description: >-
            The node takes no messages, and its replicas may be incomplete. Take no other node down. Enlarge the volume,
            or delete old messages: appends work again without a restart.
          runbook: "OPERATIONS.md: Full disk"

      - alert: WalrusDiskAlmostFull
        expr: (walrus_volume_free_bytes + walrus_storage_unused_bytes) / walrus_volume_size_bytes < 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left"
          description: "Enlarge the volume, lower the retention, or delete old messages."
          runbook: "OPERATIONS.md: Old messages"

      - alert: WalrusUnderReplicatedSegments
        expr: sum by (job) (walrus_partition_under_replicated_segments) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Under-replicated segments: {{ $value }}"
          description: >-
            One more lost disk may lose messages. Bring back the node that is down, or add another one. If all nodes
            run, `walrus cli check` says why a repair fails, or that the cluster has fewer nodes than expected.
          runbook: "OPERATIONS.md: A node dies"

      - alert: WalrusMisplacedReplicas
        expr: max by (job) (sum by (job, instance) (walrus_misplaced_segments)) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Segments in too few zones, or on too few machines: {{ $value }}"
          description: >-
            The outage of one zone or machine may stop their partitions. The cluster moves them by itself. If the number
            doesn't fall, `walrus cli check` names the partitions, and shows full disks and failing repairs.
          runbook: "OPERATIONS.md: Zones and machines"

      - alert: WalrusPossibleDataLoss
        expr: sum by (job) (walrus_partition_unclean_segments) > 0
        labels: { severity: warning }
        annotations:
          summary: "Segments that may have lost acknowledged messages: {{ $value }}"
          description: >-
            More disks failed at once than these segments survive, or they were missing in a backup that was restored.
            `walrus cli check` names the topics. Compare them with what the producers have sent. This alert ends when the
            segments are deleted.
          runbook: "OPERATIONS.md: Damaged data"

      - alert: WalrusCorruptData
        expr: increase(walrus_scrub_corrupt_segments_total[1d]) + increase(walrus_scrub_corrupt_internal_logs_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Corrupt data was found on the disk of node {{ $labels.instance }}"
          description: >-
            Messages are repaired from another replica. If it happens again, replace the disk. If the log names the
            metadata log, replace the node.
          runbook: "OPERATIONS.md: Damaged data"

      - alert: WalrusNearLimit
        expr: max by (job, limit) (walrus_limit_used / walrus_limit_max) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the limit {{ $labels.limit }} is used"
          description: >-
            `walrus cli check` names the node or the partition, and says what to do. SIZING.md says what happens at
            each limit.
          runbook: "OPERATIONS.md: Limits"

      - alert: WalrusBackupLag
        # A node that is cut off knows less than the others.
        expr: min by (job) (walrus_backup_lag_seconds) > max by (job) (walrus_backup_lag_threshold_seconds)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The backup is {{ $value | humanizeDuration }} behind"
          description: "Newer records are only on the disks. `walrus cli check` says why."
          runbook: "OPERATIONS.md: When the backup fails"

      - alert: WalrusBackupConflict
        expr: max by (job) (walrus_backup_conflict) > 0
        labels: { severity: critical }
        annotations:
          summary: "The backup has stopped: a clone of the cluster uses its folder"
          description: "Stop the clone. Then run `walrus cli new-backup-folder` on the real cluster."
          runbook: "OPERATIONS.md: A copy of the cluster"

      - alert: WalrusRestorePointCorrupt
        # It stays for an hour after the repair: what has deleted the objects may do it again.
        expr: max by (job) (max_over_time(walrus_backup_restore_point_corrupt[1h])) > 0
        labels: { severity: critical }
        annotations:
          summary: "The bucket has lost objects of the newest restore point"
          description: >-
            The cluster uploads them again, and `walrus cli check` fails until that is verified. Find out what deletes
            or changes objects.
          runbook: "OPERATIONS.md: What check knows"

      - alert: WalrusBackupUnverified
        expr: min by (job) (walrus_backup_verification_age_seconds) > 36 * 3600
        labels: { severity: warning }
        annotations:
          summary: "The backup was not verified for {{ $value | humanizeDuration }}"
          description: "`walrus cli check` says why. `walrus verify --from` reads the whole backup."
          runbook: "OPERATIONS.md: What check knows"

      - alert: WalrusBackupIncomplete
        expr: >-
          walrus_bucket_up == 0 or walrus_bucket_mismatched_nodes > 0 or walrus_backup_stale_partitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} reports an incomplete backup"
          description: >-
            It can't use the bucket, or another node writes elsewhere, or partitions don't answer. `walrus cli check`
            says which.
          runbook: "OPERATIONS.md: When the backup fails"

      - alert: WalrusBucketObjectsMissing
        expr: max by (job) (walrus_bucket_missing_objects) > 0
        labels: { severity: critical }
        annotations:
          summary: "Objects without a local copy are missing in the bucket, or archived"
          description: >-
            Reads of these messages fail, and a restore would have holes. `walrus cli check` names objects. Look at the
            bucket's lifecycle rules before they take more.
          runbook: "OPERATIONS.md: When the backup fails"

      - alert: WalrusHighProduceLatency
        # The latency is that of the last thousand batches, so it counts only while there are new ones.
        expr: >-
          walrus_produce_latency_seconds{quantile="0.99"} > 0.5
          and on (job, instance) rate(walrus_produced_batches_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 produce latency is {{ $value | humanizeDuration }} at node {{ $labels.instance }}"
          description: >-
            That is the time until a majority of replicas has a batch. Compare
            `walrus_storage_flush_latency_seconds` of the nodes: a high one means a slow disk. If all are low, look at
            the network. `walrus_replication_lag_records` names nodes that are behind.
          runbook: "OPERATIONS.md: Producers are slow"

      - alert: WalrusConsumerLagGrowing
        # Kafka's console consumer makes a new group each time, and leaves it behind.
        expr: >-
          max by (job, group, topic) (walrus_consumer_group_lag_records{group!~"console-consumer-.*"}) > 1000
          and delta(max by (job, group, topic) (walrus_consumer_group_lag_records)[30m:1m]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.group }} is {{ $value | humanize }} messages behind in {{ $labels.topic }}"
          description: >-
            It has fallen further behind for half an hour. `walrus cli groups {{ $labels.group }}` shows whether its
            consumers are down, too slow, or stuck at one message.
          runbook: "OPERATIONS.md: A consumer lags"

      - alert: WalrusConsumerMissedMessages
        expr: >-
          sum by (job, group, topic)
          (increase(walrus_consumer_group_missed_records_total{group!~"console-consumer-.*"}[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Messages of {{ $labels.topic }} were deleted before {{ $labels.group }} had read them"
          description: >-
            Increase the topic's retention, or make the consumers faster. If nobody uses the group any more, delete it.
          runbook: "OPERATIONS.md: Old messages"

      - alert: WalrusLongRunningTransaction
        # Raise it if your transactions take longer, as those of Flink do between two checkpoints.
        expr: max by (job, topic) (walrus_transaction_oldest_open_age_seconds) > 300
        labels: { severity: warning }
        annotations:
          summary: "A transaction in {{ $labels.topic }} has been open for {{ $value | humanizeDuration }}"
          description: >-
            It holds back the last stable offset, so read_committed consumers wait. `walrus cli transactions` shows whose it is and
            who waits. If its producer is gone, or if it hangs, abort it.
          runbook: "OPERATIONS.md: A transaction stays open"

      - alert: WalrusQueueBacklog
        # A delayed job is as old as its message when it is due. So only what lasts counts.
        expr: max by (job, topic, queue) (walrus_queue_oldest_message_age_seconds) > 900
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Jobs of {{ $labels.topic }} have waited {{ $value | humanizeDuration }} in {{ $labels.queue }}"
          description: "Its workers are gone, or too few. `walrus cli queues` shows who has jobs."
          runbook: "OPERATIONS.md: Jobs wait in a queue"

      - alert: WalrusQueueBlocked
        expr: max by (job, topic, queue) (walrus_queue_blocked) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ $labels.queue }} of {{ $labels.topic }} is full, or has a problem with dead letters or delays"
          description: "`walrus cli check` says which, and why."
          runbook: "OPERATIONS.md: Jobs wait in a queue"

      - alert: WalrusDeadLetters
        expr: sum by (job, topic, queue) (walrus_queue_dead_letter_messages) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} jobs of {{ $labels.topic }} were dead-lettered in {{ $labels.queue }}"
          description: "The headers of the dead letters say why. Fix the cause, then `walrus cli queues redrive`."
          runbook: "OPERATIONS.md: Jobs wait in a queue"

      - alert: WalrusQueueLostMessages
        expr: increase(walrus_queue_lost_messages_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Jobs were deleted before a worker had finished them"
          description: "`walrus cli queues` says where. Raise the topic's retention, or add workers."
          runbook: "OPERATIONS.md: Jobs wait in a queue"

      - alert: WalrusBackgroundJobFailing
        expr: walrus_background_job_failing == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The job {{ $labels.name }} of node {{ $labels.instance }} keeps failing, or is stalled"
          description: "`walrus cli check` shows the error, its consequence, and what to do."
          runbook: "OPERATIONS.md: Background jobs"

      - alert: WalrusTransactionalIdsEvicted
        expr: increase(walrus_transactional_id_evictions_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} evicts idle transactional ids"
          description: >-
            A user has more than about 100,000 ids. A producer whose id is evicted must be restarted. The node's log
            names the user.
          runbook: "OPERATIONS.md: Log lines worth an alarm"

      - alert: WalrusInternalErrors
        expr: increase(walrus_request_internal_errors_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests failed because of a bug at node {{ $labels.instance }}"
          description: >-
            The node has ended these requests or their connections, and serves all others. Its log has the stack trace
            ("bug: a request failed"). Please report it.
          runbook: "OPERATIONS.md: Log lines worth an alarm"

      - alert: WalrusMemoryPressure
        expr: min_over_time(walrus_memory_share_waiting_requests[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Requests wait for the memory share {{ $labels.share }} at node {{ $labels.instance }}"
          description: "They have waited at each scrape for five minutes. Give the node a larger --memory."
          runbook: "OPERATIONS.md: Memory"

      - alert: WalrusMemoryShareAlmostFull
        expr: >-
          walrus_memory_share_used_bytes{share=~"producers|groups|transactional_ids"}
          > 0.8 * walrus_memory_share_limit_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The memory share {{ $labels.share }} is almost full at node {{ $labels.instance }}"
          description: >-
            When it is full, producer tables are read from the disk again, and idle groups and transactional ids are
            evicted. Reuse producers, groups and ids, or give the nodes a larger --memory.
          runbook: "OPERATIONS.md: Memory"

      - alert: WalrusMemoryAlmostFull
        # The minimum leaves out garbage that waits for its collection.
        expr: min_over_time(process_resident_memory_bytes[30m]) > 0.75 * walrus_memory_budget_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has used over three quarters of its memory for half an hour"
          description: >-
            From 78 % on, large requests wait for garbage collections. Give the nodes a larger --memory. SIZING.md says
            what partitions and stored data need.
          runbook: "OPERATIONS.md: Memory"

      - alert: WalrusHighCpuUsage
        # It counts all threads, so it fires before the serving thread is saturated.
        expr: rate(process_cpu_seconds_total{job="walrus"}[10m]) > 0.8
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} uses {{ $value | humanizePercentage }} of a core"
          description: >-
            One thread serves all clients of a node, so more cores don't help. Add nodes, also on the same machine, or
            send larger batches.
          runbook: "OPERATIONS.md: Producers are slow"

      - alert: WalrusAuthenticationFailures
        expr: increase(walrus_authentication_failures_total[10m]) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} failed authentications in ten minutes at node {{ $labels.instance }}"
          description: >-
            Somebody guesses passwords, or a program uses an old one. The node's log names the host ("wrong passwords
            were refused").
          runbook: "OPERATIONS.md: Users and rights"

      - alert: WalrusCertificateExpiring
        expr: walrus_tls_certificate_expiry_timestamp_seconds - time() < 21 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of node {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Nobody can connect after that. Replace its files, then send SIGHUP to the node."
          runbook: "OPERATIONS.md: TLS and a password"
