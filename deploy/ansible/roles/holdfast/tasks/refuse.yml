# Stops at what only an operator can decide.  Then plans the work, which has not begun yet.

- name: Check that the secrets are those of the machines
  ansible.builtin.fail:
    msg: >-
      Nothing was changed.  These secrets differ between this machine and {{ holdfast_folder }}, or are missing:
      {{ (different or ['cluster.key']) | join(', ') }}.
      See "If the secrets are lost" in {{ holdfast_guides }}/production-cluster.md.
  vars:
    # An unfinished first run renews the certificates, because an address may have been corrected.
    compared: "{{ holdfast_own_secrets | difference([inventory_hostname ~ '.crt'] if 'new-cluster' in holdfast_local else []) }}"
    different: "{{ holdfast_stale_secrets | intersect(holdfast_remote) | intersect(compared) }}"
    was_set_up: "{{ holdfast_is_node and (holdfast_data.stat.exists or 'holdfast.conf' in holdfast_remote) }}"
  when: different or (was_set_up and 'cluster.key' not in holdfast_remote)

- name: Check that the inventory's nodes are the cluster's members
  ansible.builtin.fail:
    msg: >-
      Nothing was changed.  The cluster has the members {{ members | join(', ') }},
      but the inventory has the voters {{ wanted | join(', ') }}.  Correct the inventory, or change the members first.
      See "In a production cluster" in {{ holdfast_guides }}/members.md.
  vars:
    names: "{{ holdfast_members | map(attribute='name') | map('string') }}"
    members: "{{ names | zip(holdfast_members | map(attribute='raft_addr')) | map('join', ' at ') | sort }}"
    wanted: "{{ groups.holdfast_nodes | zip(holdfast_peers) | map('join', ' at ') | sort }}"
    has_only_voters: "{{ holdfast_members | rejectattr('role', 'in', ['leader', 'voter']) | list == [] }}"
  when: holdfast_status and 'waiting_for' not in holdfast_status and (members != wanted or not has_only_voters)

# 65 and 77 are the exit statuses for damaged data, and for data that the cluster does not know.
- name: Check that each member has its data
  ansible.builtin.fail:
    msg: >-
      Nothing was changed.  {{ inventory_hostname }} has lost its data, or the cluster refuses that data.
      See "Bring back the node of a service" in {{ holdfast_guides }}/members.md.
      If half of the nodes or more have lost theirs, see {{ holdfast_guides }}/lost-majority.md.
      If the cluster has never served, see "Start over" in {{ holdfast_guides }}/production-cluster.md.
  when:
    - holdfast_is_node and not holdfast_is_new
    - not holdfast_data.stat.exists or holdfast_unit.status.ExecMainStatus in ['65', '77']

- name: Check that the folder has the secrets of each node
  ansible.builtin.fail:
    msg: >-
      Nothing was changed.  {{ holdfast_folder }} lacks {{ missing | join(', ') }}.
      See "If the secrets are lost" in {{ holdfast_guides }}/production-cluster.md.
  vars: { missing: "{{ holdfast_own_secrets | difference(holdfast_local) }}" }
  when: holdfast_is_node and not holdfast_is_new and missing

- name: Check that the cluster has a leader
  ansible.builtin.fail:
    msg: >-
      Nothing was changed.  None of the inventory's nodes answers as the leader.
      See "Requests fail with no_leader" in {{ holdfast_guides }}/troubleshooting.md.
  run_once: true
  when: not holdfast_is_new and not holdfast_leader

- name: Compare the versions of the packages
  ansible.builtin.command: dpkg --compare-versions {{ installed }} {{ 'ne' if holdfast_allow_downgrade | bool else 'lt' }} {{ wanted }}
  vars:
    installed: "{{ holdfast_installed_package.stdout.split()[1] }}"
    wanted: "{{ holdfast_wanted_package.stdout.split()[1] }}"
  register: holdfast_comparison
  check_mode: false
  changed_when: false
  failed_when: false
  when: holdfast_installed_package.stdout is match('installed') and not holdfast_has_package

# apt would not replace a program by another one with the same version.
- name: Check that the package is newer
  ansible.builtin.fail:
    msg: >-
      Nothing was changed.  The package has another program than this machine, but no higher version.
      Raise the version in debian/changelog, and build it again.  To go back to an older release, add -e holdfast_allow_downgrade=true.
  when: holdfast_comparison.rc | default(0) != 0

- name: Find the machines that need a change
  ansible.builtin.set_fact:
    holdfast_is_due: "{{ is_due }}"
  changed_when: is_due
  vars:
    file: "{{ 'holdfast.conf' if holdfast_is_node else 'backup.env' }}"
    is_due: >-
      {{ holdfast_is_new or not holdfast_has_package
         or holdfast_stale_secrets != []
         or holdfast_remote.get(file) != lookup('template', file ~ '.j2', convert_data=false) | hash('sha256')
         or 'holdfast.conf.new' in holdfast_remote
         or (holdfast_is_node and (holdfast_unit.status.ActiveState != 'active'
                                   or holdfast_unit.status.UnitFileState != 'enabled')) }}

# The cluster cannot spare another node while one is down.  With the leader last, the leadership moves only once.
- name: Put the nodes in order
  ansible.builtin.add_host: { name: "{{ item }}", groups: holdfast_turns }
  changed_when: false
  vars:
    ready: >-
      {{ holdfast_node_vars | selectattr('holdfast_status') | rejectattr('holdfast_status.not_ready')
         | map(attribute='inventory_hostname') | list }}
  loop: >-
    {{ groups.holdfast_nodes | reject('in', ready) | list
       + ready | reject('eq', holdfast_leader) | list + ready | select('eq', holdfast_leader) | list }}
