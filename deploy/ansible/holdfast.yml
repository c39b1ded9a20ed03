# Sets up a secure Holdfast cluster with a continuous backup, and later gives it new packages and options.
# docs/operations/production-cluster.md shows the inventory, and how to run this playbook.

# Without this, a misspelt group or file would skip all plays, and succeed.
- name: Check that there are nodes
  hosts: localhost
  gather_facts: false
  tasks:
    - ansible.builtin.fail:
        msg: >-
          The inventory needs a group holdfast_nodes with at least three machines, so that the cluster can spare one.
          It has {{ groups.holdfast_nodes | default([]) | length }}.
      when: groups.holdfast_nodes | default([]) | length < 3

- name: Check the machines, and make the secrets
  hosts: holdfast_nodes:holdfast_backup
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: { name: holdfast, tasks_from: survey }
    - ansible.builtin.import_role: { name: holdfast, tasks_from: refuse }
    - ansible.builtin.import_role: { name: holdfast, tasks_from: secrets }
      when: holdfast_is_new and not ansible_check_mode

- name: Set up the nodes, one at a time
  hosts: holdfast_turns
  serial: 1
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - ansible.builtin.include_role: { name: holdfast, tasks_from: node }
      when: holdfast_is_due and not ansible_check_mode

- name: Set up the backup, and check the cluster
  hosts: holdfast_nodes:holdfast_backup
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - ansible.builtin.include_role: { name: holdfast, tasks_from: finish }
      when: not ansible_check_mode
