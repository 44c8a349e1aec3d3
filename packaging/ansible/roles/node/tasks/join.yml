- name: Check that this host is certainly not a node
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} does not join: {{ clussvc_own.msg | default("it has the data of a node.
      Restore its /etc/clussvc/node.toml, or discard the data with 'cluster node /forcecleanup'.") }}
  when: clussvc_own.member | default(true) or clussvc_own.leftovers

- name: Create a join token
  clussvc.cluster.join_token:
    node: "{{ clussvc_node }}"
    timeout: "{{ clussvc_timeout }}"
  delegate_to: "{{ clussvc_plan.sponsor }}"
  register: clussvc_invitation
  no_log: true
  failed_when: false

# The previous task cannot show its error, because of no_log.
- name: Report why there is no token
  ansible.builtin.fail:
    msg: "{{ clussvc_invitation.msg | default('The member ' ~ clussvc_plan.sponsor ~ ' created no token.') }}"
  when: clussvc_invitation is not changed

- name: Join the cluster
  clussvc.cluster.membership:
    token: "{{ clussvc_invitation.token | default(omit) }}"
    node: "{{ clussvc_node }}"
    addresses: "{{ clussvc_addresses }}"
    port: "{{ clussvc_port }}"
    timeout: "{{ clussvc_timeout }}"
  throttle: 1
