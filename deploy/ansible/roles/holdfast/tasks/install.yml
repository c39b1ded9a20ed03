# Installs the package, and this machine's secrets.

- name: Install the package
  when: not holdfast_has_package
  block:
    - name: Copy the package
      ansible.builtin.copy: { src: "{{ holdfast_package_file }}", dest: /var/cache/holdfast.deb, mode: "644" }

    # The package lists are updated only if the installation fails without that, because a source may not answer.
    # The package would restart a running node at once, unless SYSTEMD_OFFLINE is set.  node.yml does that after its checks.
    - name: Install the package and its dependencies
      ansible.builtin.shell: |
        install() {
            apt-get install --yes --quiet --no-remove --allow-downgrades -o DPkg::Lock::Timeout=60 \
                -o DPkg::Options::=--force-confdef -o DPkg::Options::=--force-confold /var/cache/holdfast.deb
        }
        install || { apt-get update --quiet; install; }
      environment:
        DEBIAN_FRONTEND: noninteractive
        SYSTEMD_OFFLINE: "{{ '1' if holdfast_is_node else '0' }}"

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
