# Sets up a secure Holdfast cluster with a continuous backup, and later gives it new packages and options.
# docs/operations/production-cluster.md shows the inventory, and how to run this playbook.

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
