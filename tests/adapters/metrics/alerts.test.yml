# When alerts come, and when not: for 'promtool test rules'.
rule_files: [../../../packaging/monitoring/alerts.yml]
evaluation_interval: 30s

tests:
  - name: a group that is down pages; one that was taken offline wakes nobody, nor does a node that is cut off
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
              summary: Group DOWN of C is to be online, and is not
              description: "'cluster explain DOWN' says why."
      - {eval_time: 5m, alertname: ClussvcNoQuorum, exp_alerts: []}

  - name: without quorum anywhere both are said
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
              summary: No node of C that answers has quorum
              description: "Nothing runs there. 'cluster /quorum' on any node says which votes are missing."
      - eval_time: 5m
        alertname: ClussvcGroupNotOnline
        exp_alerts:
          - exp_labels: {cluster: C, group: WEB, severity: page}
            exp_annotations:
              summary: Group WEB of C is to be online, and is not
              description: "'cluster explain WEB' says why."

  - name: nobody answers any more
    interval: 30s
    input_series:
      - {series: 'clussvc_quorate{cluster="C", instance="a"}', values: '1x10 stale'}
    alert_rule_test:
      - eval_time: 9m
        alertname: ClussvcSilent
        exp_alerts:
          - exp_labels: {cluster: C, severity: page}
            exp_annotations: {summary: No node of C answers Prometheus any more}
      - {eval_time: 4m, alertname: ClussvcSilent, exp_alerts: []}

  - name: what has to be mended this week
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
              description: "'cluster simulate any node down' says what, and why."
      - eval_time: 1h
        alertname: ClussvcFailsOverOften
        exp_alerts:
          - exp_labels: {cluster: C, group: WEB, severity: ticket}
            exp_annotations: {summary: Group WEB of C failed over more than twice within an hour}
      - eval_time: 1h
        alertname: ClussvcOneNetworkLeft
        exp_alerts:
          - exp_labels: {cluster: C, node: N1, severity: ticket}
            exp_annotations: {summary: Node N1 of C works on one network only}
