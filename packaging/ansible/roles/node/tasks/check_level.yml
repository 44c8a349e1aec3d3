- name: Read the functional level
  clussvc.cluster.node_info:
  register: clussvc_machine

- name: Refuse a running cluster that is too old for a rolling upgrade
  ansible.builtin.fail:
    msg: >-
      The cluster is at functional level {{ clussvc_machine.level }}, but this release needs level 4 beside running nodes.
      Either upgrade to 0.5.0 node by node, with that release's collection, and run 'cluster upgrade finish' there,
      or stop the service on all nodes, install, and start them, with the playbook clussvc.cluster.offline_upgrade.
  when: clussvc_machine.level is defined and clussvc_machine.level < 4
