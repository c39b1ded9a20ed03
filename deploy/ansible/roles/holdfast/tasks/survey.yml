# Finds out what the machines have, and changes nothing.  Secrets are compared by their checksums.

# A machine can answer any task with "facts", which override the inventory, but not what set_fact has set.
# So this must come first, or a compromised machine could choose which files of this machine it is sent.
- name: Read the inventory
  ansible.builtin.set_fact:
    holdfast_folder: "{{ holdfast_secrets | expanduser | realpath }}"
    holdfast_package_file: "{{ holdfast_package | default('') | expanduser | realpath }}"
    holdfast_restore_file: "{{ holdfast_restore | expanduser | realpath if holdfast_restore else '' }}"
    holdfast_host: "{{ '[' ~ holdfast_address ~ ']' if ':' in holdfast_address else holdfast_address }}"
    holdfast_options: "{{ holdfast_options }}"
    holdfast_allow_downgrade: "{{ holdfast_allow_downgrade }}"

- name: Check the inventory
  ansible.builtin.fail: { msg: "{{ mistakes }}" }
  when: mistakes != []
  vars:
    mistakes: "{{ rules | rejectattr('holds') | map(attribute='otherwise') | list }}"
    rules:
      - holds: "{{ not groups.holdfast_nodes | difference(ansible_play_hosts_all) }}"
        otherwise: The playbook must see all nodes.  Run it without --limit.
      - holds: "{{ not groups.holdfast_nodes | intersect(groups.holdfast_backup | default([])) }}"
        otherwise: A backup machine must not be a node, or one failure could destroy both.
      - holds: "{{ not groups.holdfast_nodes | intersect(['ca', 'cluster']) }}"
        otherwise: No node may be named ca or cluster, because its key would replace another secret.
      - holds: "{{ holdfast_package_file is file }}"
        otherwise: >-
          {{ 'There is no file ' ~ holdfast_package_file ~ '.' if holdfast_package is defined else 'No package was named.' }}
          Name the file of the Debian package, with -e holdfast_package=FILE.
      - holds: "{{ holdfast_restore_file == '' or holdfast_restore_file is file }}"
        otherwise: >-
          {{ holdfast_restore_file }} is not a file.  See "Get the backup as a file" in {{ holdfast_guides }}/restore.md.
      - holds: "{{ not holdfast_options | intersect(holdfast_reserved_options) }}"
        otherwise: holdfast_options must not have {{ holdfast_options | intersect(holdfast_reserved_options) | join(', ') }}.
      - holds: "{{ holdfast_folder | dirname not in ansible_inventory_sources | map('realpath') }}"
        otherwise: Ansible would read the secrets as an inventory.  Set holdfast_secrets to a folder elsewhere.

- name: Look at the package, the machines and the cluster
  check_mode: false
  block:
    - name: Read the package
      ansible.builtin.shell: |
        set -e
        command -v holdfast >/dev/null || { echo "This machine lacks the command holdfast.  Install the package here too." >&2; exit 1; }
        name=$(dpkg-deb --field "$package" Package)
        [ "$name" = holdfast ] || { echo "$package is the package $name, not holdfast." >&2; exit 1; }
        echo "installed $(dpkg-deb --field "$package" Version)"
        dpkg-deb --fsys-tarfile "$package" | tar -x -O ./usr/bin/holdfast | sha256sum
      environment: { package: "{{ holdfast_package_file }}" }
      register: holdfast_wanted_package
      changed_when: false
      run_once: true
      delegate_to: localhost
      vars: { ansible_become: false }

    - name: List the secrets
      ansible.builtin.shell: cd {{ holdfast_folder | quote }} && sha256sum -- *
      register: holdfast_local_sums
      changed_when: false
      failed_when: false
      run_once: true
      delegate_to: localhost
      vars: { ansible_become: false }

    # An interrupted run may still be installing.
    - name: Wait until no installation is under way; after a crash, run dpkg --configure -a
      ansible.builtin.shell: dpkg --audit holdfast; lslocks --noheadings --notruncate --output=PATH | grep ^/var/lib/dpkg/lock
      register: holdfast_unfinished
      until: not holdfast_unfinished.stdout
      retries: 60
      delay: 2
      changed_when: false
      failed_when: holdfast_unfinished.stdout != ''

    - name: Read the installed package
      ansible.builtin.shell: dpkg-query -W -f '${db:Status-Status} ${Version}\n' holdfast && sha256sum </usr/bin/holdfast
      register: holdfast_installed_package
      changed_when: false
      failed_when: false

    - name: List the configuration
      ansible.builtin.shell: cd /etc/holdfast && sha256sum -- *
      register: holdfast_remote_sums
      changed_when: false
      failed_when: false

    - name: Look for the node's data
      ansible.builtin.stat: { path: "{{ holdfast_data_dir }}/log" }
      register: holdfast_data

    - name: Read the state of the service
      ansible.builtin.systemd: { name: holdfast }
      register: holdfast_unit

    # These are the exit statuses for damaged data, and for data that the cluster does not know.
    - name: Read the log of a node that cannot use its data
      ansible.builtin.command: journalctl --identifier=holdfast --lines=3 --output=cat
      register: holdfast_last_words
      changed_when: false
      when: holdfast_data.stat.exists and holdfast_unit.status.ExecMainStatus in ['65', '77']

    - name: Ask each node for its status and its members
      ansible.builtin.shell: |
        export HOLDFAST_ENDPOINTS=https://{{ holdfast_host | quote }}:8001
        # A node without a leader counts as having answered.
        holdfast status --only-endpoints --output=json | grep '"uptime_ms"' && holdfast member list --output=json
      environment: "{{ holdfast_client }}"
      register: holdfast_answer
      changed_when: false
      failed_when: false
      when: holdfast_is_node

- name: Note what this machine has
  ansible.builtin.set_fact:
    holdfast_local: "{{ dict(holdfast_local_sums.stdout | regex_findall(sums) | map('reverse') | map('list')) }}"
    holdfast_remote: "{{ dict(holdfast_remote_sums.stdout | regex_findall(sums) | map('reverse') | map('list')) }}"
    holdfast_status: "{{ (holdfast_answer.stdout_lines[0] | from_json).nodes[0] if has_answered else {} }}"
    holdfast_members: "{{ (holdfast_answer.stdout_lines[1] | from_json).members if has_answered else [] }}"
    holdfast_has_package: "{{ holdfast_installed_package.stdout == holdfast_wanted_package.stdout }}"
  vars:
    sums: '(?m)^([0-9a-f]{64})  (.*)$'
    has_answered: "{{ holdfast_answer.rc | default(1) == 0 }}"

# holdfast.conf.new is deleted only after a node has started (node.yml).
- name: Note whether this node can have served
  ansible.builtin.set_fact:
    holdfast_is_unused: >-
      {{ 'waiting_for' in holdfast_status if holdfast_data.stat.exists or holdfast_status != {}
         else holdfast_restore_file != '' or 'holdfast.conf' not in holdfast_remote or 'holdfast.conf.new' in holdfast_remote }}
    holdfast_may_be_new: "{{ holdfast_restore_file != '' or not holdfast_local or 'new-cluster' in holdfast_local }}"

# Only in a new cluster may the nodes start without data.  The file new-cluster is made with the secrets, and deleted
# once the cluster has served.  So it tells new machines from machines that have lost everything.
- name: Note what the cluster needs
  ansible.builtin.set_fact:
    holdfast_is_new: "{{ holdfast_may_be_new and holdfast_node_vars | map(attribute='holdfast_is_unused') is all }}"
    holdfast_leader: "{{ leaders | map(attribute='inventory_hostname') | first | default('') }}"
  vars:
    leaders: "{{ holdfast_node_vars | selectattr('holdfast_status') | selectattr('holdfast_status.state', 'eq', 'leader') | list }}"
