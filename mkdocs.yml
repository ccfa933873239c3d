# The pages as a site: `make site` builds it into build/site. Paths are those of the project.
site_name: bao-backup
site_description: Backups of OpenBao and HashiCorp Vault that are verified, kept by policy, and restored.
docs_dir: pages
site_dir: site
copyright: Apache License 2.0

theme:
  name: material
  font: false  # the reader's own fonts: nothing is loaded from another site
  features:
    - content.code.copy
    - navigation.footer
    - navigation.indexes
    - navigation.top
    - search.highlight
    - toc.follow
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/sun, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/moon, name: Light}

use_directory_urls: false  # pages can be read from a disk, too; the search needs a web server
plugins: [search]
extra_css: [docs/site.css]

# As GitHub reads the same pages.
markdown_extensions:
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences

nav:
  - Home: README.md
  - All pages: docs/README.md
  - "Emergency: the cluster is gone":
      - Disaster recovery: docs/how-to/disaster-recovery.md
      - On Kubernetes: docs/how-to/disaster-on-kubernetes.md
      - Other cases: docs/how-to/disaster-other-cases.md
  - "Emergency: most servers are gone": docs/how-to/lost-quorum.md
  - "Emergency: much data is wrong": docs/how-to/roll-back.md
  - "Emergency: a secret is lost": docs/how-to/restore-secrets.md
  - Start:
      - The first backup: docs/start/first-backup.md
      - Production in six commands: docs/start/production.md
      - The first backup on Kubernetes: docs/start/kubernetes.md
      - Production on Kubernetes: docs/start/production-on-kubernetes.md
      - With Docker Compose: docs/start/compose.md
      - Get Python: docs/start/get-python.md
  - How to:
      - Everyday work: docs/how-to/everyday.md
      - Keep it working: docs/how-to/keep-it-working.md
      - The document: docs/how-to/document.md
      - Without a document: docs/how-to/without-a-document.md
      - Run from cron: docs/how-to/cron.md
      - Monitoring: docs/how-to/monitoring.md
      - Notifications: docs/how-to/notifications.md
      - Retention: docs/how-to/retention.md
      - Several targets: docs/how-to/targets.md
      - Archive tiers: docs/how-to/archive-tiers.md
      - Verify stored backups: docs/how-to/verify.md
      - Drills: docs/how-to/drills.md
      - Open a backup with its keys: docs/how-to/opening-a-backup.md
      - Browse a backup: docs/how-to/browse.md
      - The status page: docs/how-to/status-page.md
      - Report for an auditor: docs/how-to/report.md
      - Operate on Kubernetes: docs/how-to/kubernetes-operate.md
      - Cloud identities on Kubernetes: docs/how-to/cloud-identities.md
      - Before an upgrade: docs/how-to/before-an-upgrade.md
      - S3: docs/how-to/s3.md
      - Google Cloud: docs/how-to/gcs.md
      - Azure: docs/how-to/azure.md
      - Permissions: docs/how-to/policies.md
      - Encrypted backups: docs/how-to/encryption.md
      - Signed backups: docs/how-to/signing.md
      - From a program: docs/how-to/python.md
      - Moving from another tool: docs/how-to/moving.md
  - Reference:
      - Commands: docs/reference/commands.md
      - Fields of the documents: docs/reference/fields.md
      - Options of a target: docs/reference/options.md
      - What secrets restore brings back: docs/reference/restorable.md
      - Reading backups: docs/reference/reading-backups.md
      - Retention in detail: docs/reference/retention-rules.md
      - Several targets in detail: docs/reference/several-targets.md
      - Stores: docs/reference/stores.md
      - Load balancers: docs/reference/load-balancers.md
      - The service serve: docs/reference/serve.md
      - Kubernetes: docs/reference/kubernetes-reference.md
      - What the author of a document gets: docs/reference/document-authors.md
      - Errors and exit codes: docs/reference/errors.md
      - Findings: docs/reference/findings.md
      - Metrics: docs/reference/metrics.md
      - Formats: docs/reference/formats.md
      - Glossary: docs/reference/glossary.md
      - What stays stable: docs/reference/stability.md
      - Release notes: CHANGELOG.md
  - Explanation:
      - How it works: docs/explanation/how-it-works.md
      - Threat model: docs/explanation/threat-model.md
      - What is not tested: docs/explanation/not-tested.md
      - Benchmarks: docs/explanation/benchmarks.md
  - Take part:
      - Contributing: CONTRIBUTING.md
      - Code of conduct: CODE_OF_CONDUCT.md
      - Security: SECURITY.md
