- name: Check the inventory
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} is not in the inventory group {{ clussvc_group }}.
      Set clussvc_group to the group that lists all nodes of this cluster.
  when: inventory_hostname not in groups.get(clussvc_group, [])

- name: Check the functional level
  ansible.builtin.import_tasks: check_level.yml

- name: Install clussvc
  ansible.builtin.import_tasks: install.yml

# This covers the whole group, because --limit, serial and failures hide hosts from the play.
- name: Find the existing nodes
  clussvc.cluster.node_info:
  delegate_to: "{{ item }}"
  # With run_once, Ansible would end the play at an unreachable host and report success, despite ignore_unreachable.
  loop: "{{ groups[clussvc_group] if inventory_hostname == ansible_play_batch[0] else [] }}"
  ignore_unreachable: true
  failed_when: false
  register: clussvc_survey

- name: Decide whether to create or to join
  ansible.builtin.set_fact:
    clussvc_plan: "{{ clussvc_answers | clussvc.cluster.formation(clussvc_cluster, ansible_play_batch) }}"
    clussvc_own: "{{ clussvc_answers | selectattr('item', 'eq', inventory_hostname) | first }}"
  vars:
    clussvc_answers: "{{ hostvars[ansible_play_batch[0]].clussvc_survey.results }}"

- name: Refuse to form a second cluster
  ansible.builtin.fail:
    msg: "{{ clussvc_plan.problem }}"
  when: clussvc_plan.problem | length > 0

# No node waits here: quorum may need more nodes than Ansible has forks.
- name: Create the cluster, or start its nodes
  clussvc.cluster.membership:
    create: "{{ inventory_hostname == clussvc_plan.founder }}"
    cluster: "{{ clussvc_cluster }}"
    node: "{{ clussvc_node }}"
    addresses: "{{ clussvc_addresses }}"
    port: "{{ clussvc_port }}"
    quorum: "{{ clussvc_quorum }}"
    timing_profile: "{{ clussvc_timing_profile }}"
    wait: false
  when: inventory_hostname in clussvc_plan.members

- name: Add the new nodes
  ansible.builtin.import_tasks: join.yml
  when: inventory_hostname not in clussvc_plan.members

- name: Wait for quorum
  clussvc.cluster.membership:
    timeout: "{{ clussvc_timeout }}"
  when: not ansible_check_mode
