# Gives one node the package and its options, and restarts it.
#
# holdfast.conf.new exists from the first change until the node has restarted.  So the next run
# knows that an interrupted one has left work, even if all other files are up to date.

- ansible.builtin.import_tasks: spare.yml

- name: Create the folder for the configuration
  ansible.builtin.file: { path: /etc/holdfast, state: directory, mode: "755" }

- name: Write the new configuration beside the old one
  ansible.builtin.template: { src: holdfast.conf.j2, dest: /etc/holdfast/holdfast.conf.new, mode: "644" }

- ansible.builtin.import_tasks: install.yml

- name: Check the new configuration with the new program, as the service's user
  ansible.builtin.command:
    cmd: runuser -u holdfast -- holdfast server --config=/etc/holdfast/holdfast.conf.new --check
    chdir: /
  changed_when: false

- ansible.builtin.import_tasks: spare.yml

- name: Copy the backup file
  ansible.builtin.copy: { src: "{{ holdfast_restore_file }}", dest: /var/cache/holdfast.backup, mode: "600" }
  diff: false
  when: holdfast_restore_file != ''

- name: Restart the node
  block:
    - ansible.builtin.include_tasks: rejoin.yml
      when: not holdfast_is_new and not holdfast_data.stat.exists

    - name: Put the new configuration in place
      ansible.builtin.copy:
        remote_src: true
        src: /etc/holdfast/holdfast.conf.new
        dest: /etc/holdfast/holdfast.conf
        mode: "644"

    - name: Restart the node, and wait until it serves
      ansible.builtin.systemd: { name: holdfast, state: restarted, enabled: true, daemon_reload: true }
      timeout: 600
      when: not holdfast_is_new

    # After an address was corrected, a node is not ready before the others have the same peers.
    # The restore is part of this step, because only a running node can tell the next run that its data has never served.
    - name: Start the node of the new cluster, and wait until it answers
      ansible.builtin.shell: |
        set -e
        export HOLDFAST_ENDPOINTS=https://{{ holdfast_host | quote }}:8001
        # Succeeds if the node answers, even without a leader.
        own_status() { holdfast status --only-endpoints --output=json | grep '"uptime_ms"'; }
        systemctl daemon-reload
        {% if holdfast_restore_file %}
        trap 'rm /var/cache/holdfast.backup' EXIT
        # The cluster of an earlier attempt may have begun to serve since the survey.  So a node with data must answer.
        before=waiting_for
        [ ! -e {{ holdfast_data_dir | quote }}/log ] || before=$(own_status)
        {% endif %}
        systemctl stop holdfast
        {% if holdfast_restore_file %}
        case $before in *waiting_for*)
            [ ! -e {{ holdfast_data_dir | quote }} ] || {{ holdfast_retire_data }}
            holdfast restore /var/cache/holdfast.backup --config=/etc/holdfast/holdfast.conf
        esac
        {% endif %}
        systemctl enable --now --no-block holdfast
        for attempt in $(seq 20); do
            own_status && exit
            sleep 1
        done
        exit 1
      environment: "{{ holdfast_client }}"
      when: holdfast_is_new
  rescue:
    # systemd adds five lines for each restart.
    - name: Read the node's log
      ansible.builtin.command: journalctl --unit=holdfast --lines=15 --output=cat
      register: holdfast_log
      changed_when: false

    - name: Stop, because the node does not serve
      ansible.builtin.fail: { msg: "{{ holdfast_log.stdout_lines }}" }

- name: Note that the node is up to date
  ansible.builtin.file: { path: /etc/holdfast/holdfast.conf.new, state: absent }
