# Alerts for clussvc. "page": somebody should look now, also at night. "ticket": mend it this week.
#
# Load it with rule_files in prometheus.yml; docs/tasks/monitoring.md says what each metric means.
groups:
  - name: clussvc
    rules:
      # The nodes to believe: those with quorum, or all of them where none has it.
      - record: instance:clussvc_believed:bool
        expr: clussvc_quorate == on (cluster) group_left () max by (cluster) (clussvc_quorate)

      - alert: ClussvcGroupNotOnline
        expr: |
          max by (cluster, group) (clussvc_group_wanted_online and on (cluster, instance) instance:clussvc_believed:bool) == 1
            unless max by (cluster, group) (clussvc_group_online) == 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.cluster }} is to be online, and is not
          description: "'cluster explain {{ $labels.group }}' says why."

      - alert: ClussvcNoQuorum
        expr: max by (cluster) (clussvc_quorate) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: No node of {{ $labels.cluster }} that answers has quorum
          description: "Nothing runs there. 'cluster /quorum' on any node says which votes are missing."

      - alert: ClussvcSilent
        expr: count by (cluster) (last_over_time(clussvc_quorate[1d])) unless count by (cluster) (clussvc_quorate)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: No node of {{ $labels.cluster }} answers Prometheus any more

      - alert: ClussvcFencingFailed
        expr: max by (cluster, node) (clussvc_node_fence_failed) == 1
        labels: {severity: page}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} could not be fenced
          description: "Its groups wait until somebody makes sure that it is off: 'cluster node' says what to do."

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
          description: "'cluster simulate any node down' says what, and why."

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
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} works on one network only

      - alert: ClussvcPausedLong
        expr: max by (cluster, node) (clussvc_node_state{state="Paused"} and on (cluster, instance) clussvc_quorate == 1) == 1
        for: 4h
        labels: {severity: ticket}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} has been paused for hours
          description: "'cluster node {{ $labels.node }} /resume' ends that."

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
          summary: The certificate {{ $labels.certificate }} of {{ $labels.cluster }} ends within two weeks
          description: "It should have renewed itself; the service log of that node says what is in the way."
