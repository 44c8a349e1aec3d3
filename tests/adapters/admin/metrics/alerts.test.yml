# When the alerts fire, and when they do not. Run with 'promtool test rules'.
rule_files: [../../../../packaging/monitoring/alerts.yml]
evaluation_interval: 30s

tests:
  - name: a group that is down pages; one that was taken offline does not, nor does a node that is cut off
    interval: 30s
    input_series:
      - {series: 'clussvc_quorate{cluster="C", instance="a"}', values: '1x40'}
      - {series: 'clussvc_quorate{cluster="C", instance="b"}', values: '0x40'}
      - {series: 'clussvc_group_wanted_online{cluster="C", group="DOWN", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_online{cluster="C", group="DOWN", instance="a"}', values: '0x40'}
      - {series: 'clussvc_group_wanted_online{cluster="C", group="OFF", instance="a"}', values: '0x40'}
      - {series: 'clussvc_group_wanted_online{cluster="C", group="OFF", instance="b"}', values: '1x40'}
      - {series: 'clussvc_group_online{cluster="C", group="OFF", instance="a"}', values: '0x40'}
      - {series: 'clussvc_group_wanted_online{cluster="C", group="UP", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_online{cluster="C", group="UP", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_wanted_online{cluster="C", group="UP", instance="b"}', values: '1x40'}
      - {series: 'clussvc_group_online{cluster="C", group="UP", instance="b"}', values: '0x40'}
    alert_rule_test:
      - {eval_time: 30s, alertname: ClussvcGroupNotOnline, exp_alerts: []}
      - eval_time: 5m
        alertname: ClussvcGroupNotOnline
        exp_alerts:
          - exp_labels: {cluster: C, group: DOWN, severity: page}
            exp_annotations:
              summary: Group DOWN of C should be online but is not
              description: "'cluster explain DOWN' shows why."
      - {eval_time: 5m, alertname: ClussvcNoQuorum, exp_alerts: []}

  - name: without quorum on any node both alerts fire
    interval: 30s
    input_series:
      - {series: 'clussvc_quorate{cluster="C", instance="a"}', values: '0x40'}
      - {series: 'clussvc_group_wanted_online{cluster="C", group="WEB", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_online{cluster="C", group="WEB", instance="a"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 5m
        alertname: ClussvcNoQuorum
        exp_alerts:
          - exp_labels: {cluster: C, severity: page}
            exp_annotations:
              summary: No node of C that is reachable has quorum
              description: "No resources are running. 'cluster quorum show' on any node shows which votes are missing."
      - eval_time: 5m
        alertname: ClussvcGroupNotOnline
        exp_alerts:
          - exp_labels: {cluster: C, group: WEB, severity: page}
            exp_annotations:
              summary: Group WEB of C should be online but is not
              description: "'cluster explain WEB' shows why."

  - name: no node can be scraped
    interval: 30s
    input_series:
      - {series: 'clussvc_quorate{cluster="C", instance="a"}', values: '1x10 stale'}
    alert_rule_test:
      - eval_time: 9m
        alertname: ClussvcSilent
        exp_alerts:
          - exp_labels: {cluster: C, severity: page}
            exp_annotations: {summary: No node of C can be scraped}
      - {eval_time: 4m, alertname: ClussvcSilent, exp_alerts: []}

  - name: ticket alerts
    interval: 1m
    input_series:
      - {series: 'clussvc_quorate{cluster="C", instance="a"}', values: '1x90'}
      - {series: 'clussvc_member{cluster="C", instance="a"}', values: '1x90'}
      - {series: 'clussvc_node_state{cluster="C", node="N2", state="Down", instance="a"}', values: '1x90'}
      - {series: 'clussvc_node_loss_bearable{cluster="C", node="N1", instance="a"}', values: '0x90'}
      - {series: 'clussvc_node_loss_bearable{cluster="C", node="N2", instance="a"}', values: '1x90'}
      - {series: 'clussvc_group_failovers_total{cluster="C", group="WEB", instance="a"}', values: '0x30 4x60'}
      - {series: 'clussvc_interface_up{cluster="C", node="N1", network="A", instance="a"}', values: '1x90'}
      - {series: 'clussvc_interface_up{cluster="C", node="N1", network="B", instance="a"}', values: '0x90'}
    alert_rule_test:
      - eval_time: 1h
        alertname: ClussvcNodeDown
        exp_alerts:
          - exp_labels: {cluster: C, node: N2, severity: ticket}
            exp_annotations: {summary: Node N2 of C is down}
      - eval_time: 1h
        alertname: ClussvcNodeMustNotFail
        exp_alerts:
          - exp_labels: {cluster: C, node: N1, severity: ticket}
            exp_annotations:
              summary: If node N1 of C failed now, something would stay offline
              description: "'cluster simulate any node down' shows what and why."
      - eval_time: 1h
        alertname: ClussvcFailsOverOften
        exp_alerts:
          - exp_labels: {cluster: C, group: WEB, severity: ticket}
            exp_annotations: {summary: Group WEB of C failed over more than twice within an hour}
      - eval_time: 1h
        alertname: ClussvcOneNetworkLeft
        exp_alerts:
          - exp_labels: {cluster: C, node: N1, severity: ticket}
            exp_annotations: {summary: Node N1 of C has only one working network}

  - name: stopped replication pages; a database that was taken offline does not, nor does a node that is cut off
    interval: 30s
    input_series:
      - {series: 'clussvc_member{cluster="C", instance="a"}', values: '1x60'}
      - {series: 'clussvc_member{cluster="C", instance="b"}', values: '0x60'}
      - {series: 'clussvc_sync_replicas{cluster="C", group="SQL", instance="a"}', values: '0x60'}
      - {series: 'clussvc_sync_replicas_wanted{cluster="C", group="SQL", instance="a"}', values: '1x60'}
      - {series: 'clussvc_sync_replicas{cluster="C", group="OFF", instance="a"}', values: '0x60'}
      - {series: 'clussvc_sync_replicas_wanted{cluster="C", group="OFF", instance="a"}', values: '0x60'}
      - {series: 'clussvc_sync_replicas{cluster="C", group="WELL", instance="a"}', values: '1x60'}
      - {series: 'clussvc_sync_replicas{cluster="C", group="WELL", instance="b"}', values: '0x60'}
      - {series: 'clussvc_sync_replicas_wanted{cluster="C", group="WELL", instance="a"}', values: '1x60'}
      - {series: 'clussvc_replica_primary{cluster="C", group="SQL", node="N1", instance="a"}', values: '1x60'}
      - {series: 'clussvc_replica_in_sync{cluster="C", group="SQL", node="N1", instance="a"}', values: '1x60'}
      - {series: 'clussvc_replica_in_sync{cluster="C", group="SQL", node="N1", instance="b"}', values: '0x60'}
      - {series: 'clussvc_replica_in_sync{cluster="C", group="SQL", node="N2", instance="a"}', values: '0x60'}
      - {series: 'clussvc_replica_in_sync{cluster="C", group="OFF", node="N2", instance="a"}', values: '0x60'}
      - {series: 'clussvc_replica_lag_bytes{cluster="C", group="SQL", node="N2", instance="a"}', values: '900x60'}
      - {series: 'clussvc_replica_lag_seconds{cluster="C", group="SQL", node="N2", instance="a"}', values: '0+30x60'}
    alert_rule_test:
      - eval_time: 5m
        alertname: ClussvcNoSyncReplica
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, severity: page}
            exp_annotations:
              summary: Group SQL of C has no replica in sync and cannot fail over
              description: "'cluster status' shows the cause for each replica."
      - eval_time: 20m
        alertname: ClussvcReplicaOutOfSync
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, node: N2, severity: ticket}
            exp_annotations:
              summary: The replica of SQL on N2 of C is out of sync
              description: "'cluster status' shows the cause."
      - {eval_time: 5m, alertname: ClussvcReplicaLags, exp_alerts: []}
      - eval_time: 10m
        alertname: ClussvcReplicaLags
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, node: N2, severity: ticket}
            exp_annotations:
              summary: The replica of SQL on N2 of C lags by more than 64 MB or a minute

  - name: replay lag, backups and the archive raise alerts, and a delayed replica raises none
    interval: 1m
    input_series:
      - {series: 'clussvc_member{cluster="C", instance="a"}', values: '1x90'}
      - {series: 'clussvc_replica_primary{cluster="C", group="SQL", node="N1", instance="a"}', values: '1x90'}
      - {series: 'clussvc_replica_replay_lag_seconds{cluster="C", group="SQL", node="N2", instance="a"}', values: '90x90'}
      - {series: 'clussvc_problem{cluster="C", group="SQL", node="N2", code="replica-not-streaming", instance="a"}', values: '1x90'}
      - {series: 'clussvc_replica_replay_lag_seconds{cluster="C", group="SQL", node="N3", instance="a"}', values: '3610x90'}
      - {series: 'clussvc_replica_lag_seconds{cluster="C", group="SQL", node="N3", instance="a"}', values: '900x90'}
      - {series: 'clussvc_replica_delay_seconds{cluster="C", group="SQL", node="N3", instance="a"}', values: '3600x90'}
      - {series: 'clussvc_replica_in_sync{cluster="C", group="SQL", node="N3", instance="a"}', values: '0x90'}
      - {series: 'clussvc_replica_excluded{cluster="C", group="SQL", node="N3", instance="a"}', values: '1x90'}
      - {series: 'clussvc_postgresql_commits_blocked{cluster="C", group="SQL", instance="a"}', values: '1x90'}
      - {series: 'clussvc_restore_test_failed{cluster="C", group="SQL", instance="a"}', values: '1x90'}
      - {series: 'clussvc_postgresql_backup_failed{cluster="C", group="SQL", instance="a"}', values: '1x90'}
      - {series: 'clussvc_postgresql_backups_configured{cluster="C", group="SQL", instance="a"}', values: '1x90'}
      - {series: 'clussvc_postgresql_archive_backlog_seconds{cluster="C", group="SQL", node="N2", instance="a"}', values: '700x90'}
      - {series: 'clussvc_postgresql_archive_backlog_seconds{cluster="C", group="SQL", node="N1", instance="a"}', values: '5x90'}
      - {series: 'clussvc_replica_primary{cluster="C", group="GOOD", node="N1", instance="a"}', values: '1x90'}
      - {series: 'clussvc_postgresql_backups_configured{cluster="C", group="GOOD", instance="a"}', values: '1x90'}
      - {series: 'clussvc_postgresql_last_backup_timestamp_seconds{cluster="C", group="GOOD", instance="a"}', values: '1x90'}
    alert_rule_test:
      - {eval_time: 70m, alertname: ClussvcReplicaLags, exp_alerts: []}
      - {eval_time: 70m, alertname: ClussvcReplicaOutOfSync, exp_alerts: []}
      - eval_time: 70m
        alertname: ClussvcReplicaReplayLags
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, node: N2, severity: ticket}
            exp_annotations: {summary: The replica of SQL on N2 of C replays WAL more than a minute late}
      - eval_time: 70m
        alertname: ClussvcReplicaNotStreaming
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, node: N2, severity: ticket}
            exp_annotations: {summary: The replica of SQL on N2 of C does not stream}
      - eval_time: 70m
        alertname: ClussvcCommitsBlocked
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, severity: page}
            exp_annotations: {summary: The database SQL of C has too few replicas to acknowledge commits}
      - eval_time: 70m
        alertname: ClussvcRestoreTestFailed
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, severity: ticket}
            exp_annotations: {summary: The restore test of SQL of C has failed}
      - eval_time: 70m
        alertname: ClussvcBackupFailed
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, severity: ticket}
            exp_annotations: {summary: The backups of SQL of C fail}
      - eval_time: 70m
        alertname: ClussvcBackupTooOld
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, severity: ticket}
            exp_annotations: {summary: The database SQL of C has no backup from the last two days}
      - eval_time: 70m
        alertname: ClussvcArchiveBacklog
        exp_alerts:
          - exp_labels: {cluster: C, group: SQL, node: N2, severity: page}
            exp_annotations: {summary: WAL of SQL of C on N2 is not being archived}

  - name: a farm or a rule that serves nobody pages once, and a degraded farm opens a ticket
    interval: 30s
    input_series:
      - {series: 'clussvc_nlb_health{cluster="C", farm="DEAD", health="failed", instance="a"}', values: '1x60'}
      - {series: 'clussvc_nlb_rule_serving_hosts{cluster="C", farm="DEAD", rule="80", instance="a"}', values: '0x60'}
      - {series: 'clussvc_nlb_health{cluster="C", farm="HALF", health="failed", instance="a"}', values: '0x60'}
      - {series: 'clussvc_nlb_health{cluster="C", farm="HALF", health="degraded", instance="a"}', values: '1x60'}
      - {series: 'clussvc_nlb_rule_serving_hosts{cluster="C", farm="HALF", rule="80", instance="a"}', values: '2x60'}
      - {series: 'clussvc_nlb_rule_serving_hosts{cluster="C", farm="HALF", rule="80", instance="b"}', values: '0x60'}
      - {series: 'clussvc_nlb_rule_serving_hosts{cluster="C", farm="HALF", rule="443", instance="a"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 2m
        alertname: ClussvcFarmServesNobody
        exp_alerts:
          - exp_labels: {cluster: C, farm: DEAD, severity: page}
            exp_annotations:
              summary: No host of the load-balanced cluster DEAD of C accepts clients
              description: "'cluster nlb status DEAD' shows the reason for each host."
      - eval_time: 2m
        alertname: ClussvcFarmRuleServesNobody
        exp_alerts:
          - exp_labels: {cluster: C, farm: HALF, rule: "443", severity: page}
            exp_annotations:
              summary: No host of HALF of C accepts clients for port rule 443
      - {eval_time: 5m, alertname: ClussvcFarmDegraded, exp_alerts: []}
      - eval_time: 20m
        alertname: ClussvcFarmDegraded
        exp_alerts:
          - exp_labels: {cluster: C, farm: HALF, severity: ticket}
            exp_annotations:
              summary: The load-balanced cluster HALF of C has stopped hosts or failing probes
              description: "'cluster nlb status HALF' shows which."

  - name: a degraded group and a full disk raise tickets; a group in maintenance mode does not
    interval: 30s
    input_series:
      - {series: 'clussvc_group_health{cluster="C", group="WEB", health="degraded", instance="a"}', values: '1x80'}
      - {series: 'clussvc_group_maintenance{cluster="C", group="WEB", instance="a"}', values: '0x80'}
      - {series: 'clussvc_group_restart_pending{cluster="C", group="WEB", instance="a"}', values: '0x80'}
      - {series: 'clussvc_group_health{cluster="C", group="HELD", health="degraded", instance="a"}', values: '1x80'}
      - {series: 'clussvc_group_maintenance{cluster="C", group="HELD", instance="a"}', values: '1x80'}
      - {series: 'clussvc_group_restart_pending{cluster="C", group="HELD", instance="a"}', values: '0x80'}
      - {series: 'clussvc_disk_free_bytes{cluster="C", group="WEB", resource="D"}', values: '5x80'}
      - {series: 'clussvc_disk_size_bytes{cluster="C", group="WEB", resource="D"}', values: '100x80'}
    alert_rule_test:
      - eval_time: 35m
        alertname: ClussvcGroupDegraded
        exp_alerts:
          - exp_labels: {cluster: C, group: WEB, severity: ticket}
            exp_annotations:
              summary: Group WEB of C is degraded
              description: "'cluster status' shows the cause and the next step."
      - eval_time: 10m
        alertname: ClussvcDiskNearlyFull
        exp_alerts:
          - exp_labels: {cluster: C, group: WEB, resource: D, severity: ticket}
            exp_annotations:
              summary: Disk D of C has less than 10 % free
              description: Free space, or enlarge the disk.

  - name: a group that runs without serving pages, and one that is not online pages only once
    interval: 30s
    input_series:
      - {series: 'clussvc_quorate{cluster="C", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_health{cluster="C", group="SHOP", health="failed", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_online{cluster="C", group="SHOP", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_health{cluster="C", group="DOWN", health="failed", instance="a"}', values: '1x40'}
      - {series: 'clussvc_group_online{cluster="C", group="DOWN", instance="a"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 5m
        alertname: ClussvcGroupNotServing
        exp_alerts:
          - exp_labels: {cluster: C, group: SHOP, severity: page}
            exp_annotations:
              summary: Group SHOP of C runs but does not serve its clients
              description: "'cluster explain SHOP' shows why."
