apiVersion: v2
name: bao-backup
description: Backs up OpenBao and HashiCorp Vault Raft clusters to object storage, by OpenBaoCluster documents.
type: application
# Both are the program's version; a test holds them to pyproject.toml.
version: 0.12.0
appVersion: "0.12.0"
kubeVersion: ">=1.28.0-0"
keywords: [backup, disaster-recovery, openbao, raft, restore, snapshot, vault]
# The bucket with a tick, as an image that needs no server.
icon: data:image/svg+xml;base64,PHN2ZyB4bWxucz0iaHR0cDovL3d3dy53My5vcmcvMjAwMC9zdmciIHZpZXdCb3g9IjAgMCAyNCAyNCIgZmlsbD0ibm9uZSIgc3Ryb2tlPSIjMWQ2ZmE1IiBzdHJva2Utd2lkdGg9IjIiIHN0cm9rZS1saW5lY2FwPSJyb3VuZCIgc3Ryb2tlLWxpbmVqb2luPSJyb3VuZCI+PGVsbGlwc2UgY3g9IjEyIiBjeT0iNSIgcng9IjgiIHJ5PSIyLjUiLz48cGF0aCBkPSJNNCA1bDIgMTVoMTJsMi0xNU05IDEzbDIuMiAyLjJMMTUuNSAxMSIvPjwvc3ZnPg==
maintainers:
- name: The bao-backup maintainers
# `make chart` adds `home` and `sources`: only a release knows them.
annotations:
  artifacthub.io/category: storage
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/crds: |
    - kind: OpenBaoCluster
      version: v1alpha1
      name: openbaoclusters.openbao.org
      displayName: Cluster
      description: A cluster of OpenBao or Vault, and how it is backed up.
    - kind: OpenBaoRestore
      version: v1alpha1
      name: openbaorestores.openbao.org
      displayName: Restore
      description: The restore of one backup into a cluster.
