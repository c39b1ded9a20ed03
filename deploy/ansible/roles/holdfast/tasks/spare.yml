- name: Wait until the cluster can spare this node
  ansible.builtin.command: holdfast status --output=json
  environment: "{{ holdfast_client }}"
  delegate_to: "{{ holdfast_leader or inventory_hostname }}"
  register: holdfast_others
  vars:
    ready: >-
      {{ (holdfast_others.stdout | default('{"nodes":[]}', true) | from_json).nodes | selectattr('not_ready', 'defined')
         | rejectattr('not_ready') | map(attribute='name') | intersect(groups.holdfast_nodes) }}
  until: ready | reject('eq', inventory_hostname) | list | length > groups.holdfast_nodes | length // 2
  retries: 15
  delay: 2
  changed_when: false
  ignore_errors: true
  when: not holdfast_is_new

- name: Stop, because the cluster needs this node
  ansible.builtin.fail:
    msg: >-
      Without {{ inventory_hostname }}, no majority would serve.
      {% for node in (holdfast_others.stdout | default('{"nodes":[]}', true) | from_json).nodes %}
      {{ node.name | default(node.http_addr) }}: {{ node.not_ready | default([node.state]) | join(', ') or 'ready' }}.
      {% endfor %}
      {{ holdfast_others.stderr }}
      Follow the advice of holdfast doctor, and try again.
  when: holdfast_others is failed
