# What an inventory may set.  It must also set holdfast_package, the path of the Debian package on this machine.

# The IP address or name at which clients and the other nodes reach a node.
holdfast_address: "{{ ansible_host | default(inventory_hostname) }}"

# More options of holdfast-server(8), such as { quota: 8GiB }.  A host's own replace those of its group.
holdfast_options: {}

# Whether the package may be older than the installed one.
holdfast_allow_downgrade: false

# A backup file on this machine, from which a new cluster takes its data.
holdfast_restore: ""

# The folder with the secrets on this machine.  For the inventory cluster.yml, it is cluster-secrets beside it.
holdfast_secrets: "{{ hostvars[groups.holdfast_nodes[0]].inventory_file | splitext | first }}-secrets"

# Ansible would search for it on each machine, and warn about what it finds.
ansible_python_interpreter: /usr/bin/python3
