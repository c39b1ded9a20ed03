# Makes the secrets of a new cluster, on the operator's machine.

- name: Make the secrets
  run_once: true
  delegate_to: localhost
  vars: { ansible_become: false }
  block:
    # The folder is renamed into place, so it is never incomplete.
    - name: Make the cluster key, the root token and the certificate authority
      ansible.builtin.shell: |
        set -e
        umask 077
        mkdir -p "$(dirname "$folder")"
        draft=$(mktemp -d "$folder.XXXXXX")
        cd "$draft"
        echo '*' >.gitignore
        touch new-cluster
        holdfast keygen cluster.key
        holdfast keygen >root.token
        holdfast cert init
        mv -T "$draft" "$folder"
      environment: { folder: "{{ holdfast_folder }}" }
      when: holdfast_local == {}

    - name: Make a key and a certificate for each node
      ansible.builtin.shell:
        chdir: "{{ holdfast_folder }}"
        cmd: |
          if [ -e "$name.crt" ]; then renew=--renew; else rm -f "$name.key"; fi
          holdfast cert issue $renew "$name" "$address"
      environment: { name: "{{ item }}", address: "{{ hostvars[item].holdfast_host | trim('[]') }}" }
      loop: "{{ groups.holdfast_nodes }}"
