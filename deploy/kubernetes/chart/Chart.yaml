apiVersion: v2
name: holdfast
description: A distributed key-value store that never loses an acknowledged write
type: application
version: 0.4.0
appVersion: 0.4.0
# The pods use the `sleep` action of preStop, because the image has no shell.
kubeVersion: ">=1.30.0-0"
keywords: [key-value, raft, etcd]
