# Brings back a member that has lost its data.  It has forgotten its votes, so it joins as a new member that replaces the old one.

- name: Write the configuration for joining
  ansible.builtin.template: { src: holdfast.conf.j2, dest: /etc/holdfast/holdfast.conf, mode: "644" }
  vars: { holdfast_rejoins: true }

- name: Let the node join in place of its former self
  ansible.builtin.shell: |
    set -e
    systemctl daemon-reload
    systemctl stop holdfast
    [ ! -e {{ holdfast_data_dir | quote }} ] || {{ holdfast_retire_data }}
    systemctl start holdfast
  timeout: 3600

- name: Wait until the node votes
  ansible.builtin.command: holdfast member list --output=json
  environment: "{{ holdfast_client }}"
  register: holdfast_joined
  vars:
    former_ids: "{{ hostvars[holdfast_leader].holdfast_members | map(attribute='id') | list }}"
  until: >-
    holdfast_joined.rc == 0 and (holdfast_joined.stdout | from_json).members | selectattr('name', 'eq', inventory_hostname)
    | map(attribute='id') | select('in', former_ids) | list == []
    and (holdfast_joined.stdout | from_json).members | rejectattr('role', 'in', ['leader', 'voter']) | list == []
  retries: 300
  delay: 2
  changed_when: false
