# Runs a continuous backup, with a token that may do nothing else.

- name: Make the backup's token
  when: "'backup.token' not in holdfast_local"
  run_once: true
  block:
    # An interrupted run may have created a token, and not saved it.
    - name: Create the role, and delete an earlier token
      ansible.builtin.shell: |
        holdfast token delete ansible-backup
        holdfast role set ansible-backup admin:backup
      environment: "{{ holdfast_client }}"
      delegate_to: "{{ groups.holdfast_nodes[0] }}"

    - name: Create the token
      ansible.builtin.command: holdfast token create ansible-backup --role=ansible-backup
      environment: "{{ holdfast_client }}"
      delegate_to: "{{ groups.holdfast_nodes[0] }}"
      register: holdfast_token
      no_log: true

    - name: Save the token
      ansible.builtin.copy: { content: "{{ holdfast_token.stdout }}\n", dest: "{{ holdfast_folder }}/backup.token", mode: "600" }
      delegate_to: localhost
      vars: { ansible_become: false }
      no_log: true
      diff: false

- name: Change the backup's machine
  when: holdfast_is_due
  block:
    - ansible.builtin.import_tasks: install.yml

    # If the playbook is interrupted from here on, the next run starts the backup with the new settings.
    - name: Stop the backup
      ansible.builtin.systemd: { name: holdfast-follow, state: stopped }

    - name: Write the backup's settings
      ansible.builtin.template: { src: backup.env.j2, dest: /etc/holdfast/backup.env, mode: "644" }

- name: Start the backup
  ansible.builtin.systemd: { name: holdfast-follow, state: started, enabled: true }
  register: holdfast_started

- name: Let the last report of the stopped backup grow old
  ansible.builtin.wait_for: { timeout: 5 }
  when: holdfast_started is changed

- name: Check the backup
  block:
    - name: Wait until the cluster hears from the backup
      ansible.builtin.command: holdfast status --output=json
      environment: "{{ holdfast_client }}"
      delegate_to: "{{ groups.holdfast_nodes[0] }}"
      register: holdfast_followed
      until: >-
        holdfast_followed.rc == 0 and (holdfast_followed.stdout | from_json).nodes
        | map(attribute='backup_lag_ms', default=none) | select('number') | select('lt', 5000) | list != []
      retries: 150
      delay: 2
      changed_when: false
  rescue:
    - name: Read the backup's log
      ansible.builtin.command: journalctl --unit=holdfast-follow --lines=15 --output=cat
      register: holdfast_log
      changed_when: false

    - name: Stop, because the backup does not follow the cluster
      ansible.builtin.fail: { msg: "{{ holdfast_log.stdout_lines }}" }
