# Runs after every node has started.

- name: Wait until the cluster serves; if it does not, see journalctl -u holdfast
  ansible.builtin.command: holdfast role list --timeout=60s
  environment: "{{ holdfast_client }}"
  changed_when: false
  run_once: true

- name: Leave the variables for a client
  run_once: true
  delegate_to: localhost
  vars: { ansible_become: false }
  block:
    - name: Note that the cluster exists
      ansible.builtin.file: { path: "{{ holdfast_folder }}/new-cluster", state: absent }

    - name: Write client.env
      ansible.builtin.template: { src: client.env.j2, dest: "{{ holdfast_folder }}/client.env", mode: "600" }

- ansible.builtin.include_tasks: backup.yml
  when: not holdfast_is_node

- name: Ask the doctor
  ansible.builtin.command: holdfast doctor
  environment: "{{ holdfast_client }}"
  register: holdfast_doctor
  until: holdfast_doctor.rc == 0
  retries: 10
  delay: 2
  changed_when: false
  run_once: true

- name: Show the doctor's report
  ansible.builtin.debug:
    msg: "{{ holdfast_doctor.stdout_lines + [version, usage] }}"
  vars:
    version: All machines have version {{ holdfast_wanted_package.stdout.split()[1] }} of the package.
    usage: "To use the cluster: . {{ (holdfast_folder ~ '/client.env') | quote }}"
  run_once: true
