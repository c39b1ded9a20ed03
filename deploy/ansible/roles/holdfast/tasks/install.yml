# Installs the package, and this machine's secrets.

- name: Install the package
  when: not holdfast_has_package
  block:
    - name: Copy the package
      ansible.builtin.copy: { src: "{{ holdfast_package_file }}", dest: /var/cache/holdfast.deb, mode: "644" }

    # The package would restart a running node at once.  node.yml does that after its checks.
    - name: Install the package and its dependencies
      ansible.builtin.apt:
        deb: /var/cache/holdfast.deb
        update_cache: true
        allow_downgrade: true
        policy_rc_d: "{{ 101 if holdfast_is_node else omit }}"

    - name: Delete the copy of the package
      ansible.builtin.file: { path: /var/cache/holdfast.deb, state: absent }

- name: Install the secrets
  ansible.builtin.copy:
    src: "{{ holdfast_folder }}/{{ item }}"
    dest: /etc/holdfast/{{ item }}
    owner: holdfast
    group: holdfast
    mode: "600"
  loop: "{{ holdfast_own_secrets if holdfast_is_new else holdfast_stale_secrets }}"
  diff: false
