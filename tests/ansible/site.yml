- hosts: clussvc
  roles:
    - clussvc.cluster.node
  tasks:
    - name: Configure
      run_once: true
      clussvc.cluster.config:
        config:
          groups:
            WEB:
              FailoverThreshold: "{{ threshold | default(5) }}"
              Resources:
                APP:
                  Type: Generic Application
                  Parameters: {CommandLine: /usr/bin/sleep 100000}
          cluster:
            Description: "Zürich $HOME 😀"
            Parameters:
              NotifyMailPassword: "{{ lookup('ansible.builtin.env', 'MAIL_PASSWORD') }}"

    - name: Start
      run_once: true
      clussvc.cluster.group:
        name: web
        state: online
        node: "{{ owner | default('NODE1') }}"
