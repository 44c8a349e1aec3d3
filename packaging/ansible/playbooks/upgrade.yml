- name: Check all nodes before the first is changed
  hosts: "{{ clussvc_group | default('clussvc') }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check the functional level
      ansible.builtin.import_role:
        name: clussvc.cluster.node
        tasks_from: check_level

- name: Upgrade clussvc one node at a time
  hosts: "{{ clussvc_group | default('clussvc') }}"
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Install the new release
      ansible.builtin.import_role:
        name: clussvc.cluster.node
        tasks_from: install

    - name: Switch to the installed release
      clussvc.cluster.upgrade:
        force: "{{ clussvc_force }}"
