# Traefik with TLS on both sides, for REST, gRPC and etcd's gateway on one port.  Replace the three addresses.
# The nodes see no client certificates, so use tokens or passwords.  Without the last two flags, Traefik
# ends gRPC streams after a minute, and changes keys that have several slashes in a row.
#
#   traefik --providers.file.filename=traefik-routes.yml \
#       --entrypoints.clients.address=:8000 \
#       --entrypoints.clients.transport.respondingtimeouts.readtimeout=0 \
#       --entrypoints.clients.http.sanitizepath=false
http:
  routers:
    holdfast:
      rule: PathPrefix(`/`)
      service: holdfast
      tls: {}
  services:
    holdfast:
      loadBalancer:
        serversTransport: holdfast
        healthCheck: { path: /readyz, interval: 2s, timeout: 1s }
        servers: # for nodes without TLS, write h2c://
          - url: https://node1.example.net:8001
          - url: https://node2.example.net:8001
          - url: https://node3.example.net:8001
  serversTransports:
    holdfast:
      rootCAs: [ca.crt]
tls:
  stores:
    default:
      defaultCertificate: { certFile: balancer.crt, keyFile: balancer.key }
