- name: Upgrade clussvc from any release, with an outage of all groups
  hosts: "{{ clussvc_group | default('clussvc') }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check that every node is reachable
      ansible.builtin.ping:

    - name: Stop the service on all nodes
      ansible.builtin.command: systemctl stop clussvc

    - name: Install the new release
      ansible.builtin.import_role:
        name: clussvc.cluster.node
        tasks_from: install

    - name: Start the service on all nodes
      ansible.builtin.command: systemctl start --no-block clussvc

    - name: Wait for quorum
      clussvc.cluster.membership:
        timeout: "{{ clussvc_timeout }}"
      when: not ansible_check_mode
