- hosts: NODE1
  tasks:
    - clussvc.cluster.functional_level:
        force: "{{ force | default(false) }}"
