- hosts: NODE2
  tasks:
    - clussvc.cluster.config_info:
      register: exported
    - name: An export applies without a change
      clussvc.cluster.config: {config: "{{ exported.config }}"}
      register: applied
      failed_when: applied is failed or applied is changed
    - name: Deleting a running group needs force
      clussvc.cluster.config: {content: "groups: {Cluster Group: {}}", prune: true}
      check_mode: "{{ item }}"
      loop: [true, false]
      register: refused
      failed_when: refused.code | default('') != 'needs-force'
    - name: A token is created only with no_log
      clussvc.cluster.join_token: {node: NODE9}
      register: refused
      failed_when: "'no_log' not in refused.msg | default('')"
    - name: A name is not a pattern
      clussvc.cluster.group: {name: "*", state: offline}
      register: refused
      failed_when: refused.code | default('') != 'no-such-group'
    - name: Stop and move
      clussvc.cluster.group: {name: WEB, state: offline, node: NODE2}
      register: stopped
      failed_when: stopped is failed or [stopped.group.state, stopped.group.node] != ['Offline', 'NODE2']
    - name: Force allows a risky change
      clussvc.cluster.config:
        config: {groups: {WEB: {PersistentState: "{{ item }}", Resources: {APP: {PersistentState: "{{ item }}"}}}}}
        force: true
      loop: [1, 0, 1]
      register: applied
      failed_when: applied is failed or applied is not changed
    - name: The level is already the highest
      clussvc.cluster.functional_level:
      register: raised
      failed_when: raised is failed or raised is changed
