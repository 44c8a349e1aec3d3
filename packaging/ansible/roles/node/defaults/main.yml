# meta/argument_specs.yml describes these variables.
clussvc_group: clussvc
clussvc_package_file: ""
clussvc_package: clussvc
clussvc_package_state: present
clussvc_node: "{{ ansible_facts['hostname'] | default(inventory_hostname_short) }}"
clussvc_addresses: "{{ [ansible_facts['default_ipv4']['address'] | default('')] | select | list }}"
clussvc_port: 3343
clussvc_quorum: majority
clussvc_timing_profile: auto
clussvc_timeout: 120
clussvc_force: false
