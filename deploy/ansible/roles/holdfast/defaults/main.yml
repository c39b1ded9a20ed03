# What an inventory may set.  It must also set holdfast_package, the path of the Debian package on this machine.

# The IP address or name at which clients and the other nodes reach a node.
holdfast_address: "{{ ansible_host | default(inventory_hostname) }}"

# More options of holdfast-server(8), such as { quota: 8GiB }.
holdfast_options: {}

# Whether the package may be older than the installed one.
holdfast_allow_downgrade: false

# The folder with the secrets on this machine.  For the inventory cluster.yml, it is cluster-secrets beside it.
holdfast_secrets: "{{ hostvars[groups.holdfast_nodes[0]].inventory_file | splitext | first }}-secrets"
