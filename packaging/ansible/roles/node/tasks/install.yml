# Installing a package never restarts the service.
- name: Install from a file
  when: clussvc_package_file | length > 0
  vars:
    clussvc_copy_path: /var/cache/clussvc/clussvc{{ clussvc_package_file | splitext | last }}
  block:
    - name: Create the directory for the package file
      ansible.builtin.file:
        path: "{{ clussvc_copy_path | dirname }}"
        state: directory
        mode: "0755"

    - name: Copy the package file
      ansible.builtin.copy:
        src: "{{ clussvc_package_file }}"
        dest: "{{ clussvc_copy_path }}"
        mode: "0644"
      diff: false
      register: clussvc_copy

    - name: Install the package file
      clussvc.cluster.package_file:
        path: "{{ clussvc_copy_path }}"
        force: "{{ clussvc_force }}"
      when: not (ansible_check_mode and clussvc_copy is changed)

- name: Install from a repository
  ansible.builtin.package:
    name: "{{ clussvc_package }}"
    state: "{{ clussvc_package_state }}"
    update_cache: "{{ clussvc_package_state == 'latest' }}"
  when: clussvc_package_file | length == 0 and clussvc_package | length > 0
