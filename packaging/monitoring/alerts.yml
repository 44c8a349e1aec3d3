# Alerts for clussvc. "page": needs attention now, even at night. "ticket": fix it this week.
#
# Load it with rule_files in prometheus.yml; docs/reference/metrics.md describes the metrics.
groups:
  - name: clussvc
    rules:
      # The nodes whose data is trusted: those with quorum, or all of them if none has it.
      - record: instance:clussvc_believed:bool
        expr: clussvc_quorate == on (cluster) group_left () max by (cluster) (clussvc_quorate)

      - alert: ClussvcGroupNotOnline
        expr: |
          max by (cluster, group) (clussvc_group_wanted_online and on (cluster, instance) instance:clussvc_believed:bool) == 1
            unless max by (cluster, group) (clussvc_group_online) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} should be online but is not
          description: "'cluster explain {{ $labels.group }}' shows why."

      - alert: ClussvcGroupNotServing
        expr: |
          max by (cluster, group) (clussvc_group_health{health="failed"} and on (cluster, instance) clussvc_quorate == 1) == 1
            and max by (cluster, group) (clussvc_group_online) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} runs but does not serve its clients
          description: "'cluster explain {{ $labels.group }}' shows why."

      - alert: ClussvcNoQuorum
        expr: max by (cluster) (clussvc_quorate) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: No node of {{ $labels.cluster }} that is reachable has quorum
          description: "No resources are running. 'cluster quorum show' on any node shows which votes are missing."

      - alert: ClussvcSilent
        expr: count by (cluster) (last_over_time(clussvc_quorate[1d])) unless count by (cluster) (clussvc_quorate)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No node of {{ $labels.cluster }} can be scraped

      - alert: ClussvcFencingFailed
        expr: max by (cluster, node) (clussvc_node_fence_failed) == 1
        labels: {severity: page}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} could not be fenced
          description: "It may still run resources, or hold up its groups; 'cluster node' shows what to do."

      - alert: ClussvcNodeUnstable
        expr: max by (cluster, node) (clussvc_node_unstable) == 1
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} holds no lease, or keeps losing it

      - alert: ClussvcNodeDown
        expr: max by (cluster, node) (clussvc_node_state{state="Down"} and on (cluster, instance) clussvc_quorate == 1) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is down

      - alert: ClussvcNodeMustNotFail
        expr: min by (cluster, node) (clussvc_node_loss_bearable and on (cluster, instance) clussvc_member == 1) == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: If node {{ $labels.node }} of {{ $labels.cluster }} failed now, something would stay offline
          description: "'cluster simulate any node down' shows what and why."

      - alert: ClussvcNoSyncReplica
        expr: |
          max by (cluster, group) (clussvc_sync_replicas and on (cluster, instance) clussvc_member == 1) == 0
            and max by (cluster, group) (clussvc_sync_replicas_wanted and on (cluster, instance) clussvc_member == 1) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} has no replica in sync and cannot fail over
          description: "'cluster status' shows the cause for each replica."

      - alert: ClussvcReplicaOutOfSync
        expr: |
          max by (cluster, group, node) (clussvc_replica_in_sync and on (cluster, instance) clussvc_member == 1) == 0
            and on (cluster, group) max by (cluster, group) (clussvc_replica_primary) == 1
            unless on (cluster, group, node) clussvc_replica_excluded == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The replica of {{ $labels.group }} on {{ $labels.node }} of {{ $labels.cluster }} is out of sync
          description: "'cluster status' shows the cause."

      - alert: ClussvcReplicaLags
        expr: |
          (max by (cluster, group, node) (clussvc_replica_lag_bytes) > 64 * 1024 * 1024
            or max by (cluster, group, node) (clussvc_replica_lag_seconds) > 60)
            unless on (cluster, group, node) clussvc_replica_delay_seconds
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The replica of {{ $labels.group }} on {{ $labels.node }} of {{ $labels.cluster }} lags by more than 64 MB or a minute

      - alert: ClussvcReplicaReplayLags
        expr: |
          max by (cluster, group, node) (clussvc_replica_replay_lag_seconds)
            - (max by (cluster, group, node) (clussvc_replica_delay_seconds)
              or 0 * max by (cluster, group, node) (clussvc_replica_replay_lag_seconds)) > 60
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The replica of {{ $labels.group }} on {{ $labels.node }} of {{ $labels.cluster }} replays WAL more than a minute late

      - alert: ClussvcReplicaNotStreaming
        expr: |
          max by (cluster, group, node) (clussvc_problem{code="replica-not-streaming"})
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The replica of {{ $labels.group }} on {{ $labels.node }} of {{ $labels.cluster }} does not stream

      - alert: ClussvcCommitsBlocked
        expr: |
          max by (cluster, group) (clussvc_postgresql_commits_blocked) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: The database {{ $labels.group }} of {{ $labels.cluster }} has too few replicas to acknowledge commits

      - alert: ClussvcBackupFailed
        expr: |
          max by (cluster, group) (clussvc_postgresql_backup_failed or clussvc_mariadb_backup_failed) == 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: The backups of {{ $labels.group }} of {{ $labels.cluster }} fail

      - alert: ClussvcBackupTooOld
        expr: |
          max by (cluster, group) (clussvc_postgresql_backups_configured or clussvc_mariadb_backups_configured) == 1
            and max by (cluster, group) (clussvc_replica_primary) == 1
            unless time() - max by (cluster, group) (clussvc_postgresql_last_backup_timestamp_seconds or clussvc_mariadb_last_backup_timestamp_seconds) < 2 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: The database {{ $labels.group }} of {{ $labels.cluster }} has no backup from the last two days

      - alert: ClussvcRestoreTestFailed
        expr: max by (cluster, group) (clussvc_restore_test_failed) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The restore test of {{ $labels.group }} of {{ $labels.cluster }} has failed

      - alert: ClussvcArchiveBacklog
        expr: |
          max by (cluster, group, node) (clussvc_postgresql_archive_backlog_seconds or clussvc_mariadb_archive_backlog_seconds) > 600
        for: 5m
        labels: {severity: page}
        annotations:
          summary: WAL of {{ $labels.group }} of {{ $labels.cluster }} on {{ $labels.node }} is not being archived

      - alert: ClussvcFarmServesNobody
        expr: max by (cluster, farm) (clussvc_nlb_health{health="failed"}) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No host of the load-balanced cluster {{ $labels.farm }} of {{ $labels.cluster }} accepts clients
          description: "'cluster nlb status {{ $labels.farm }}' shows the reason for each host."

      - alert: ClussvcFarmRuleServesNobody
        expr: |
          max by (cluster, farm, rule) (clussvc_nlb_rule_serving_hosts) == 0
            and on (cluster, farm) max by (cluster, farm) (clussvc_nlb_health{health="degraded"}) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No host of {{ $labels.farm }} of {{ $labels.cluster }} accepts clients for port rule {{ $labels.rule }}

      - alert: ClussvcFarmDegraded
        expr: max by (cluster, farm) (clussvc_nlb_health{health="degraded"}) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The load-balanced cluster {{ $labels.farm }} of {{ $labels.cluster }} has stopped hosts or failing probes
          description: "'cluster nlb status {{ $labels.farm }}' shows which."

      - alert: ClussvcFailsOverOften
        expr: max by (cluster, group) (increase(clussvc_group_failovers_total[1h])) > 2
        labels: {severity: ticket}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} failed over more than twice within an hour

      - alert: ClussvcOneNetworkLeft
        expr: |
          sum by (cluster, node) (max by (cluster, node, network) (clussvc_interface_up)) == 1
            and count by (cluster, node) (max by (cluster, node, network) (clussvc_interface_up)) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} has only one working network

      - alert: ClussvcPausedLong
        expr: max by (cluster, node) (clussvc_node_state{state="Paused"} and on (cluster, instance) clussvc_quorate == 1) == 1
        for: 4h
        labels: {severity: ticket}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} has been paused for hours
          description: "'cluster node resume {{ $labels.node }}' resumes it."

      - alert: ClussvcReleasesMixed
        expr: count by (cluster) (count by (cluster, version) (clussvc_build_info)) > 1
        for: 1d
        labels: {severity: ticket}
        annotations:
          summary: The nodes of {{ $labels.cluster }} run different releases

      - alert: ClussvcCertificateEnds
        expr: min by (cluster, certificate) (clussvc_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: The certificate {{ $labels.certificate }} of {{ $labels.cluster }} expires within two weeks
          description: "Automatic renewal has failed; see the service log of that node."

      - alert: ClussvcGroupDegraded
        expr: max by (cluster, group) (clussvc_group_health{health="degraded"}) == 1
          unless max by (cluster, group) (clussvc_group_maintenance + clussvc_group_restart_pending) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} is degraded
          description: "'cluster status' shows the cause and the next step."

      - alert: ClussvcMaintenanceLong
        expr: max by (cluster, group) (clussvc_group_maintenance and on (cluster, instance) clussvc_quorate == 1) == 1
        for: 4h
        labels: {severity: ticket}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} has been in maintenance mode for hours
          description: "It is neither restarted nor failed over. '/hold:off' ends that."

      - alert: ClussvcRestartPending
        expr: max by (cluster, group) (clussvc_group_restart_pending and on (cluster, instance) clussvc_quorate == 1) == 1
        for: 1d
        labels: {severity: ticket}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} does not use its changed properties yet
          description: "'cluster group restart {{ $labels.group }}' applies them."

      - alert: ClussvcDiskNearlyFull
        expr: min by (cluster, group, resource) (clussvc_disk_free_bytes / clussvc_disk_size_bytes) < 0.1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: Disk {{ $labels.resource }} of {{ $labels.cluster }} has less than 10 % free
          description: "Free space, or enlarge the disk."
