name: Something does not work
description: A command, a backup, a restore or the operator does something else than the documentation says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Is it a vulnerability? Report it privately: see SECURITY.md.
        Remove tokens, keys and host names from what you paste. The program prints no secrets; servers and proxies may.
  - type: textarea
    id: happened
    attributes:
      label: What happened
      description: The command, and everything it printed with `--verbose`. On Kubernetes the Job's result, and the status and events of the document.
      render: console
    validations: {required: true}
  - type: textarea
    id: expected
    attributes:
      label: What you expected
    validations: {required: true}
  - type: textarea
    id: document
    attributes:
      label: The document or the target's URL
      description: "`OpenBaoCluster`, `OpenBaoRestore`, or the options of the command."
      render: yaml
  - type: input
    id: version
    attributes:
      label: "`bao-backup --version`"
    validations: {required: true}
  - type: input
    id: server
    attributes:
      label: Server and its version
      placeholder: OpenBao 2.7.2, three nodes
    validations: {required: true}
  - type: dropdown
    id: store
    attributes:
      label: Store
      options: [Amazon S3, "another S3 (name it above)", Google Cloud Storage, Azure Blob Storage, a folder, does not matter]
    validations: {required: true}
  - type: dropdown
    id: runs
    attributes:
      label: How it runs
      options: [single commands, bao-backup serve, bao-backup operator on Kubernetes, "Jobs of the OpenBao operator"]
    validations: {required: true}
