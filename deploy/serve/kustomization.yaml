# `bao-backup serve` in a Deployment: no CRDs, and no access to the Kubernetes API.
# Edit this file and clusters.yaml. docs/how-to/moving.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

# The servers' namespace.
namespace: my-namespace

images:
- name: bao-backup
  newName: registry.example/bao-backup
  newTag: 0.12.0

patches:
# The OpenBao operator creates this ServiceAccount and this Secret. Without it, name your own.
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: bao-backup-serve}
    spec:
      template:
        spec:
          serviceAccountName: my-cluster-backup-serviceaccount
          volumes:
          - name: server-ca
            secret: {secretName: my-cluster-tls-ca}
- patch: |
    apiVersion: networking.k8s.io/v1
    kind: NetworkPolicy
    metadata: {name: bao-backup-serve}
    spec:
      podSelector:
        matchLabels: {openbao.org/cluster: my-cluster}

configMapGenerator:
- name: bao-backup-serve
  files: [clusters.yaml]

resources:
- deployment.yaml
- networkpolicy.yaml
- persistentvolumeclaim.yaml
- service.yaml
