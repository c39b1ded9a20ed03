# Without a terminal, a step on a machine runs to its end even if the playbook is interrupted.
ansible_pipelining: true

holdfast_guides: docs/operations

holdfast_is_node: "{{ inventory_hostname in groups.holdfast_nodes }}"
holdfast_node_vars: "{{ groups.holdfast_nodes | map('extract', hostvars) | list }}"
holdfast_hosts: "{{ holdfast_node_vars | map(attribute='holdfast_host') | list }}"
holdfast_peers: "{{ holdfast_hosts | map('regex_replace', '$', ':9001') | list }}"
holdfast_endpoints: "https://{{ holdfast_hosts | map('regex_replace', '$', ':8001') | join(',') }}"

holdfast_data_dir: /var/lib/holdfast/{{ inventory_hostname }}
holdfast_retire_data: mv -T {{ holdfast_data_dir | quote }} {{ holdfast_data_dir | quote }}.$(date +%s).retired
# Whether holdfast.conf.j2 is for a member that replaces its former self.
holdfast_rejoins: false

# The options that the playbook sets itself, or that contradict its own.
holdfast_reserved_options:
  [id, http-addr, raft-addr, peers, data-dir, cluster-key-file, tls-cert, tls-key, auth, root-token-file,
   join, replace, discover, learner, witness, storage]

# The files that this machine gets from the folder of secrets.
holdfast_own_secrets: >-
  {{ ['cluster.key', 'root.token', 'ca.crt', inventory_hostname ~ '.crt', inventory_hostname ~ '.key']
     if holdfast_is_node else ['ca.crt', 'backup.token'] }}
# Those among them that this machine does not have as the folder has them.
holdfast_stale_secrets: >-
  {{ holdfast_own_secrets | difference(holdfast_local.items() | select('in', holdfast_remote.items()) | map('first')) }}

# The commands that ask the cluster run on a node, because this machine may reach it only by ssh.
holdfast_client:
  HOLDFAST_ENDPOINTS: "{{ holdfast_endpoints }}"
  HOLDFAST_CACERT: /etc/holdfast/ca.crt
  HOLDFAST_TOKEN_FILE: /etc/holdfast/root.token
