# The values from which scripts/render-manifest makes holdfast.yaml.  The lines that begin with ##
# become the comment at the top of that file.
#
## A cluster of three in Kubernetes, without Helm.  Clients need neither TLS nor a token.  For those,
## and for restores, use the chart: see docs/operations/kubernetes.md.
##
##   holdfast keygen cluster.key
##   kubectl create secret generic holdfast-cluster-key --from-file=cluster.key
##   kubectl apply -f holdfast.yaml
##
## The image is never pulled: build it from the Containerfile and load it on each machine, or name your
## own registry in both places below and remove imagePullPolicy.  The pods meet the "restricted" level.
##
## Clients in the same namespace use http://holdfast:8001.  To grow the cluster, raise `replicas`: new nodes
## join by themselves.  So does a pod that has lost its volume, or that was removed as below.
## To shrink it, first remove the members with the highest numbers, and then lower `replicas`.  (A removed
## pod that still runs stays unready.  If it is restarted, it joins again.)
##
##   kubectl exec holdfast-0 -- holdfast member remove --until-restart holdfast-4 holdfast-3
standalone: true
image: { pullPolicy: Never }
clusterKey: { existingSecret: holdfast-cluster-key }
tls: { enabled: false }
auth: { enabled: false }
backup: { mode: nightly }
